package lab

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// The first row of the dashboard.
const (
	canWrite, mayFail = "Clients can write", "Members that may fail"
	backupAge         = "Age of the backup"
	certificateLeft   = "Next certificate expires in"
	quotaUsed         = "Quota in use"
)

// sufferFaults causes the faults with the slow alerts first, and the others while those are pending.
func (s *site) sufferFaults() {
	s.install("*:*:00", "quota: 16MiB\n")
	s.exportFirst()
	s.checkQueries()
	s.awaitPanel(canWrite, 1, 1)
	s.awaitPanel(mayFail, 1, 1)
	s.awaitPanel(backupAge, 0, 200)
	s.awaitPanel(certificateLeft, 364*86400, 365*86400)
	s.awaitPanel(quotaUsed, 0, 0.5)

	s.fillQuota()
	backupAlert := s.breakBackup()
	s.awaitPanel(quotaUsed, 0.8, 1)
	s.stopMember()
	s.watches = false // the critical alerts are true from here on
	s.closePeerPorts()

	s.awaitAlert("MusterDatabaseAlmostFull", 15*time.Minute)
	s.awaitAlert(backupAlert, 20*time.Minute)
	s.awaitPanel(backupAge, 240, math.Inf(1))
	s.awaitPanel(canWrite, 1, 1)
}

// fillQuota asks a member after each write, because the servers need different room for a value.
func (s *site) fillQuota() {
	size := "etcd_mvcc_db_total_size_in_use_in_bytes"
	if s.server == "etcd" {
		size = "etcd_mvcc_db_total_size_in_bytes"
	}
	s.sh(`tls='--cacert /etc/patroni/etcd/ca.crt --cert /etc/patroni/etcd/patroni.crt --key /etc/patroni/etcd/patroni.key'
for i in $(seq 200); do
  head -c 192K /dev/urandom | base64 | musterctl $tls --endpoints https://10.240.0.10:2379 --command-timeout 1m put /filler$i
  curl -sS $tls https://10.240.0.10:2379/metrics >metrics
  awk '$1 == "` + size + `" { exit ($2 > 0.83 * 2^24) }' metrics || exit 0
done; exit 1`)
}

// breakBackup returns the alert to expect.
func (s *site) breakBackup() string {
	if s.server == "musterd" {
		s.machines[10].Must("chmod 0 /mnt/backup")
		s.sh("muster ctl -- put greeting lost")
		return "MusterContinuousBackupBehind"
	}
	// This is the one limit that the test changes: three hours is the shortest that muster writes.
	s.sh("cd /etc/prometheus/muster; grep -q '> 10800$' alerts.yml; sed -i 's/> 10800$/> 240/' alerts.yml; systemctl reload prometheus")
	for _, m := range s.machines {
		m.Must("mv /var/backups/muster /var/backups/moved; touch /var/backups/muster")
	}
	return "MusterBackupOld"
}

func (s *site) stopMember() {
	s.machines[12].Must("systemctl stop musterd")
	s.awaitPanel(mayFail, 0, 0)
	s.awaitPanel(canWrite, 1, 1)
	if advice := s.awaitAlert("MusterMemberDown", 8*time.Minute); !strings.Contains(advice, "muster replace controller-2 ") {
		s.t.Errorf("the alert does not name the host: %s", advice)
	}
	s.machines[12].Must("systemctl start musterd")
}

// closePeerPorts leaves all scrapes working.
func (s *site) closePeerPorts() {
	rule := func(action string) {
		for _, m := range s.machines {
			m.Must("iptables " + action + " INPUT -p tcp -m multiport --ports 2380 -j DROP")
		}
	}
	rule("-A")
	s.awaitPanel(canWrite, 0, 0)
	s.awaitPanel(mayFail, -1, -1)
	s.awaitAlert("MusterQuorumLost", 5*time.Minute)
	if latency := s.values(s.panels()["Write latency, 99th percentile"]); len(latency) > 0 {
		s.t.Errorf("without a quorum the dashboard shows a latency of writes: %v", latency)
	}
	rule("-D")
	s.await("the end of the outage", 5*time.Minute, func() error {
		if _, fires := s.firing()["MusterQuorumLost"]; fires || !slices.Equal(s.values(s.panels()[mayFail]), []float64{1}) {
			return fmt.Errorf("these fire: %v", s.firing())
		}
		return nil
	})
}
