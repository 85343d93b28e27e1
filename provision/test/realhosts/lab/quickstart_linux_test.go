package lab

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"muster/kvserver/test/support/manual"
)

func TestLabQuickStartSurvivesTheLossOfAllData(t *testing.T) {
	w := newReader(t, 10, 11, 12)
	readme, err := os.ReadFile("../../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	w.Must(string(regexp.MustCompile(`muster init .*\n +muster apply`).Find(readme)) + " --yes")
	w.Must(`muster ctl -- put greeting hello
ssh root@10.240.0.11 'systemctl is-active musterd-backup.timer && systemctl start musterd-backup.service'
ssh root@10.240.0.12 'systemctl stop musterd; rm -r /var/lib/muster'`)
	w.follow("README.md")
	w.Write("shown.yaml", manual.Read(t, "../../../../README.md").File("yaml", "cluster:"))
	out := w.Must(`muster validate -f shown.yaml
for host in 10.240.0.1{0,1}; do ssh root@$host 'systemctl stop musterd; rm -r /var/lib/muster'; done
! muster status -o json`)
	next := regexp.MustCompile(`"next": *"(.*?)"`).FindStringSubmatch(out)
	if next == nil {
		t.Fatalf("status names no command:\n%s", out)
	}
	if out := w.Must(next[1] + "\nmuster status\nmuster ctl -- get greeting"); !strings.HasSuffix(out, "greeting\nhello\n") {
		t.Errorf("after %s:\n%s", next[1], out)
	}
}
