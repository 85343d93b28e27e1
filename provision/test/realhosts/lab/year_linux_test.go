package lab

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/kubeapi"
)

var (
	operatorFiles = flag.String("lab.operator", "", "directory with the files of a host that has cron and Prometheus")
	debianPackage = flag.String("lab.package", "", "package of a muster that accepts lifetimes of minutes")
	etcdProgram   = flag.String("lab.etcd", "", "etcd 3.7, the other server of TestYear and TestFindings")
)

// shortYear is the lifetime of the certificates. cron runs at most once a minute, and a run must
// fall between the time at which they are due and the first warning.
const shortYear = 270 * time.Second

// TestYear follows the tutorial, and then waits. The alerts have their real delays.
func TestYear(t *testing.T) {
	if *debianPackage == "" {
		t.Skip("needs -lab.package; run make test-year")
	}
	for _, server := range []string{"musterd", "etcd"} {
		part(t, server+"-certificates", func(t *testing.T) { newSite(t, server).passYears() })
		part(t, server+"-faults", func(t *testing.T) { newSite(t, server).sufferFaults() })
	}
}

func (s *site) passYears() {
	printed := s.install("daily", fmt.Sprintf("pki: {leafLifetime: %v}\n", shortYear))
	line := regexp.MustCompile(`crontab -e: (.*)`).FindStringSubmatch(printed)
	if line == nil || !strings.Contains(line[1], " /usr/bin/muster ") {
		s.t.Fatalf("apply prints no line for the installed program:\n%s", printed)
	}
	s.operator.Write("/root/crontab", line[1]+"\n")
	s.sh("crontab /root/crontab")
	s.exportFirst()
	s.startKubernetes()

	s.passYear()
	if s.mails == 0 {
		s.t.Error("cron has never asked for an export")
	}
	s.addHook()
	s.passYear()
	s.sh("muster backup")
	s.checkQueries()
	s.withoutCron()
	s.expectPage()
	s.restartMembers()
}

func (s *site) startKubernetes() {
	first := s.machines[10]
	s.Must(`cp "$1/kube-apiserver" "$2"`, *kubernetes, first.Path("/usr/bin"))
	kubeapi.WriteKeys(s.t, first.Path("/root"))
	flags := append(kubeapi.HostFlags(first.Address, "/root"), "--etcd-servers="+strings.Join(s.endpoints(), ","))
	first.Write("/etc/systemd/system/kube-apiserver.service", kubeapi.Unit("/usr/bin/kube-apiserver", flags))
	first.Must("systemctl daemon-reload; systemctl start kube-apiserver")
	s.awaitKubernetes()
}

func (s *site) awaitKubernetes() {
	client := kubeapi.Client(10 * time.Second)
	defer client.CloseIdleConnections()
	s.await("a kube-apiserver that is ready", 5*time.Minute, func() error { return kubeapi.Ready(client, s.machines[10].Address+":6443") })
}

// passYear lasts until every certificate that exists now has ended.
func (s *site) passYear() {
	end := time.Now().Add(shortYear)
	s.await("the end of the certificates", 2*shortYear, func() error {
		if time.Now().Before(end) {
			return fmt.Errorf("they end at %v", end)
		}
		return nil
	})
	s.t.Logf("a year has passed, with %d mails so far", s.mails)
}

// addHook takes the hook of the manual. From its first run on, cron has nothing to say.
func (s *site) addHook() {
	s.operator.Write("/root/hook", s.hook+"  - {on: after-certs, run: touch /root/hooked}\n")
	s.sh("cat muster.yaml /root/hook >next; mv next muster.yaml")
}

// withoutCron expects an alert and a warning while all certificates are valid, and follows the alert.
func (s *site) withoutCron() {
	s.sh("crontab -r")
	description := s.awaitAlert("MusterCertificateExpires", 2*shortYear)
	if out := s.sh("muster status"); !strings.Contains(out, "crontab -e") {
		s.t.Errorf("status does not name the missing job:\n%s", out)
	}
	s.sh("sed -i '/leafLifetime/d' muster.yaml; " + regexp.MustCompile(`muster certs renew --cluster \w+`).FindString(description))
	s.await("the end of the alert", 5*time.Minute, func() error {
		if _, fires := s.firing()["MusterCertificateExpires"]; fires {
			return errors.New("it still fires")
		}
		return nil
	})
}

// restartMembers makes the kube-apiserver connect again, long after the end of the certificate that it has started with.
func (s *site) restartMembers() {
	s.watches = false
	s.sh("muster exec --rolling --yes -- systemctl restart musterd") // there is one kube-apiserver
	s.awaitKubernetes()
	if log := s.machines[10].Must("journalctl -u kube-apiserver"); refusedCertificate.MatchString(log) {
		s.t.Errorf("the kube-apiserver has logged: %s", refusedCertificate.FindString(log))
	}
	s.t.Log(s.sh("muster status"))
}

var refusedCertificate = regexp.MustCompile(`.*(x509: |tls: (bad|expired|unknown) certificate).*`)

// tend is what the operator and the clients do all the time.
func (s *site) tend() {
	if !s.watches {
		return
	}
	s.readMail()
	// Each is a new connection. The exit code 7 is a member that is stopped, and 28 a timeout.
	s.sh(`cd /etc/patroni/etcd; for member in ` + strings.Join(s.endpoints(), " ") + `; do
curl -sS -m 20 -o /dev/null --cacert ca.crt --cert patroni.crt --key patroni.key "$member/version" || [[ $? =~ ^(7|28)$ ]]; done`)
	for _, failure := range s.scrapeErrors() {
		if refusedCertificate.MatchString(failure) {
			s.t.Fatalf("a scrape has failed: %s", failure)
		}
	}
	for name, a := range s.firing() {
		if a.Labels["severity"] == "critical" {
			s.t.Fatalf("%s fires: %v", name, a.Annotations)
		}
	}
}

var advised = regexp.MustCompile(`; run (muster [^,]*), `)

// readMail pastes the commands in the mail of cron, and delivers their files.
func (s *site) readMail() {
	names, _ := os.ReadDir(s.operator.Path("/root/mail"))
	for _, name := range names {
		mail := s.sh("cat /root/mail/" + name.Name() + "; rm /root/mail/" + name.Name())
		if strings.Contains(mail, "another muster command is running") { // on a busy machine a run can last until the next minute
			continue
		}
		if _, body, _ := strings.Cut(mail, "\n\n"); body != "" && strings.TrimSpace(ofBusyMachine.ReplaceAllString(body, "")) == "" {
			s.t.Logf("the machine of the test is busy: %s", body)
			continue
		}
		commands := advised.FindAllStringSubmatch(mail, -1)
		if len(commands) == 0 || strings.Contains(mail, "X-Hooked") {
			s.t.Fatalf("cron has sent a needless mail:\n%s", mail)
		}
		if s.mails++; s.mails == 1 {
			s.t.Log(mail)
		}
		for _, command := range commands {
			// apply would ask on a terminal. Here cron runs every minute, so it often holds the lock.
			s.sh("cd /; " + strings.Replace(command[1], "muster apply", "muster apply --yes --lock-timeout 2m", 1))
		}
		s.deliver()
	}
}
