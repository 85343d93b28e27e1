package lab

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/kvserver/test/support/manual"
	"muster/provision/test/support/testenv/realhost"
)

// site is the cluster of the tutorial, and a machine with the package of muster, cron, Prometheus, its Alertmanager and a client.
type site struct {
	*reader
	server   string
	operator *realhost.Host
	// hook is the one of the manual that delivers certificates.
	hook string
	// watches makes each wait tend the site. mails counts those of cron.
	watches bool
	mails   int
	// pages has the names of the alerts that the Alertmanager has delivered.
	pages sync.Map
}

// sendmail keeps each mail in a file, and marks those after the first run of the hook.
const sendmail = `#!/bin/sh
{ cat; [ ! -e /root/hooked ] || echo X-Hooked; } >/root/mail.$$
mv /root/mail.$$ /root/mail/$$
`

// ownPrometheus is the configuration of the user, without the list of rules and with the list of jobs last. In a year of
// minutes, Prometheus' default intervals would be months.
const ownPrometheus = `global: {scrape_interval: 10s, evaluation_interval: 10s}
alerting: {alertmanagers: [{static_configs: [{targets: ["localhost:9093"]}]}]}
scrape_configs:
  - {job_name: other, static_configs: [{targets: ["localhost:9093"], labels: {cluster: prod}}]}
`

const ownAlertmanager = `route: {receiver: pager, group_by: [alertname], group_wait: 1s, group_interval: 10s}
receivers: [{name: pager, webhook_configs: [{url: "http://%s", send_resolved: false}]}]
`

// equipOperator lets the machine stand for the hosts db1 and watch of the hook, too.
const equipOperator = `dpkg -i /root/muster.deb
mkdir -p /srv/etcd /root/mail /etc/patroni/etcd
useradd postgres
echo 127.0.0.1 db1 watch >>/etc/hosts
ssh-keyscan db1 watch >>.ssh/known_hosts
systemctl restart cron prometheus prometheus-alertmanager`

func newSite(t *testing.T, server string) *site {
	t.Helper()
	s := &site{reader: newReader(t, 10, 11, 12), server: server}
	for _, b := range manual.Read(t, "../../../../docs/certificates.md").Blocks {
		if strings.HasPrefix(b.Text, "hooks:") {
			s.hook = b.Text
		}
	}
	s.operator = s.NewHost(*operatorFiles, "operator", 5)
	s.operator.Write("/usr/sbin/sendmail", sendmail)
	s.operator.Write("/etc/prometheus/prometheus.yml", ownPrometheus)
	s.operator.Write("/etc/prometheus/alertmanager.yml", fmt.Sprintf(ownAlertmanager, s.startPager()))
	s.Must(`cp .ssh/* "$1/.ssh"; cp "$2" "$1/muster.deb"; cp "$3" "$1/etcd"`, s.operator.Path("/root"), *debianPackage, *etcdProgram)
	s.operator.Boot()
	s.operator.Must(equipOperator)
	t.Cleanup(func() {
		if t.Failed() {
			<-time.After(*hold)
		}
	})
	return s
}

// sh runs a script in the directory of the tutorial.
func (s *site) sh(script string) string {
	s.t.Helper()
	return s.operator.Must("cd /srv/etcd\n" + script)
}

func (s *site) endpoints() []string {
	return []string{"https://10.240.0.10:2379", "https://10.240.0.11:2379", "https://10.240.0.12:2379"}
}

// install takes steps 1 and 3 of the tutorial, and returns what the first apply has printed.
func (s *site) install(schedule, settings string) string {
	s.sh(`muster init --apiserver 10.240.0.10 root@10.240.0.1{0,1,2}
sed -i /^quota/d muster.yaml`)
	settings += fmt.Sprintf("backup:\n  schedule: %q\n  # to: LATER\n", schedule)
	if s.server == "etcd" {
		settings += "server: {binary: /root/etcd, metricsAddress: 0.0.0.0}\n"
	}
	s.operator.Write("/root/settings", settings)
	printed := s.sh("cat /root/settings >>muster.yaml; muster apply --yes")
	if s.server == "musterd" {
		s.sh("sed -i 's|# to: .*|to: /mnt/backup|' muster.yaml; muster exec controller-0 -- chown muster /mnt/backup; muster apply --yes")
	}
	return printed
}

// exportFirst gives Prometheus and a client their first files, and adds muster to the configuration of Prometheus.
func (s *site) exportFirst() {
	s.t.Log(s.sh("muster certs export --client patroni ./patroni; muster monitoring ./monitoring"))
	s.deliver()
	s.sh(`jobs=monitoring/add-to-prometheus.yml
{ sed '1,/^scrape_configs:/d' $jobs; sed '/^scrape_configs:/,$d' $jobs; } >>/etc/prometheus/prometheus.yml
systemctl reload prometheus`)
	s.watches = true
}

// deliver runs the lines of the hook that copy files.
func (s *site) deliver() {
	s.sh(strings.Join(regexp.MustCompile(`tar -C .*`).FindAllString(s.hook, -1), "\n"))
}

// await is eventually for a check that takes minutes.
func (s *site) await(what string, limit time.Duration, check func() error) {
	s.t.Helper()
	begun := time.Now()
	for tick := time.Tick(8 * time.Second); ; <-tick {
		s.tend()
		err := check()
		if err == nil {
			s.t.Logf("%s: after %s", what, since(begun))
			return
		}
		if time.Since(begun) > limit {
			s.t.Fatalf("%s: not within %s: %v", what, limit, err)
		}
	}
}
