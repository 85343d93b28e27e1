package lab

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"muster/provision/internal/test/testenv/realhost"
)

// newcomer returns a workstation with the three empty machines of the manual, which share /mnt/backup.
// Further machines are given by the last part of their addresses.
func newcomer(t *testing.T, further ...int) *realhost.Workstation {
	t.Helper()
	needHosts(t)
	w, shared := realhost.NewWorkstation(t, *programs+"/muster", *programs+"/musterd", *programs+"/musterctl"), t.TempDir()
	// ssh takes the home directory from the account, not from HOME.
	w.Write("bin/ssh", "#!/bin/sh\n"+`exec /usr/bin/ssh -F none -i ~/.ssh/id_ed25519 -o "UserKnownHostsFile=$HOME/.ssh/known_hosts" "$@"`)
	for i, number := range append([]int{10, 11, 12}, further...) {
		h := w.NewHost(*rootfs, fmt.Sprint("machine", i), number)
		h.Mount(shared, "/mnt/backup", "rw")
		h.Boot()
	}
	return w
}

func TestLabQuickStartSurvivesTheLossOfAllData(t *testing.T) {
	w := newcomer(t)
	readme, err := os.ReadFile("../../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	w.Must(string(regexp.MustCompile(`muster init .*\n +muster apply`).Find(readme)) + " --yes")
	out := w.Must(`muster ctl -- put greeting hello >/dev/null
ssh root@10.240.0.11 'systemctl is-active musterd-backup.timer && systemctl start musterd-backup.service'
for host in 10.240.0.1{0,1,2}; do ssh root@$host 'systemctl stop musterd; rm -r /var/lib/muster'; done
! muster status -o json`)
	next := regexp.MustCompile(`"next": *"(.*?)"`).FindStringSubmatch(out)
	if next == nil {
		t.Fatalf("status names no command:\n%s", out)
	}
	if out := w.Must(next[1] + "\nmuster status\nmuster ctl -- get greeting"); !strings.HasSuffix(out, "greeting\nhello\n") {
		t.Errorf("after %s:\n%s", next[1], out)
	}
}
