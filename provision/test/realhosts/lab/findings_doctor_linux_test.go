package lab

import (
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"muster/provision"
)

const ageBackupUnits = "touch -d '3 days ago' /etc/systemd/system/musterd-backup.*; systemctl daemon-reload"

// doctorRows are the findings of doctor that need no measurement, and the reminders of the first apply.
func doctorRows() []row {
	startSnapshot := runs("muster exec controller-1 -- systemctl restart musterd-backup.service")
	var release func()
	return []row{{
		code: "host-locked", by: "doctor",
		cause: func(s *scene) { release = s.holdLock() },
		says:  "wait until it ends",
		fix:   func(*scene, provision.Finding) { release() },
	}, {
		code: "snapshot-missing", by: "doctor",
		cause: onHost(1, "rm -f /var/backups/muster/*; "+ageBackupUnits),
		fix:   startSnapshot,
	}, {
		code: "snapshot-old", by: "doctor",
		cause: onHost(1, "systemctl start musterd-backup; touch -d '2 days ago' /var/backups/muster/*; "+ageBackupUnits),
		fix:   startSnapshot,
	}, {
		code: "not-checked", by: "doctor",
		cause: func(s *scene) { s.machines[1].Write("/usr/local/bin/journalctl", "#!/bin/sh\nexit 1\n") },
		fix: func(s *scene, f provision.Finding) {
			s.root("rm /usr/local/bin/journalctl", 1)
			runs("muster logs controller-1 --since 1d")(s, f)
		},
	}, {
		code: "no-renewal", by: "doctor",
		cause: (*scene).forgetRenewals,
		fix: func(s *scene, f provision.Finding) {
			s.run(regexp.MustCompile("muster certs renew.*").FindString(f.Remedy))
		},
	}, {
		code: "no-snapshot-room",
		// 275 MiB stay free: less than the reserve of this disk, and too much for system-disk-full.
		cause: onHost(1, "mount -t tmpfs -o size=1150m,mode=0700 small /var/backups/muster; fallocate -l 875M /var/backups/muster/ballast"),
		says:  "set backup.directory",
		fix:   fixOnHost(1, "umount /var/backups/muster"),
	}, {
		code: "no-remote-backup", by: "doctor",
		cause: func(s *scene) { s.edit("backup: .*", "backup: {schedule: daily}"); s.run("muster apply") },
		says:  "set backup.to",
		fix:   applyBase,
	}, {
		code: "backup-not-shared", name: "on a follower", long: true,
		cause: func(s *scene) { s.hideSharedDir(s.follower) },
		says:  "mount the file system",
		fix:   (*scene).showSharedDir,
	}, {
		code: "backup-not-shared", name: "on the leader", long: true,
		cause: func(s *scene) {
			s.hideSharedDir(s.leader)
			if out, err := s.workstation.Run("muster backup verify 2>&1"); err == nil || !strings.Contains(out, "does not share") {
				s.t.Errorf("backup verify: %v: %s", err, out)
			}
			if out, err := s.workstation.Run("muster status"); err == nil || strings.Contains(out, "backup: complete") {
				s.t.Errorf("status: %v: %s", err, out)
			}
		},
		says: "mount the file system",
		fix:  (*scene).showSharedDir,
	}, {
		code: "ca-key-copy", by: "apply", long: true,
		cause: func(s *scene) { s.run("muster reset --data") },
		says:  "copy that directory",
		fix:   func(s *scene, _ provision.Finding) { s.sh(`cp -a pki "$1"`, s.row.TempDir()) },
	}, {
		code: "no-alerts", by: "apply", long: true,
		cause: func(s *scene) {
			s.run("muster reset --data")
			s.edit("no-renewal", "no-renewal, ca-key-copy")
		},
		fix: func(s *scene, f provision.Finding) {
			s.row.Cleanup(func() { s.sh("rm -rf monitoring pki/clients") }) // a later row may replace the CA
			runs("muster monitoring ./monitoring")(s, f)
		},
	}}
}

func applyBase(s *scene, _ provision.Finding) {
	s.resetInventory()
	s.run("muster apply")
}

// holdLock starts an apply that waits in a hook.
func (s *scene) holdLock() (release func()) {
	s.workstation.Write("waiting.yaml", s.base+"hooks: [{on: after-apply, run: 'until [ -e go-on ]; do sleep 0.1; done; rm go-on'}]\n")
	ended := make(chan struct{})
	s.during(func(ctx context.Context) {
		defer close(ended)
		apply := exec.CommandContext(ctx, filepath.Join(*programs, "muster"), "apply", "--yes", "-f", "waiting.yaml")
		apply.Dir, apply.Env = s.state, []string{"HOME=" + s.state, "PATH=/usr/bin:/bin"}
		if err := apply.Run(); err != nil && ctx.Err() == nil {
			s.row.Errorf("the apply that holds the lock: %v", err)
		}
	})
	return func() { s.workstation.Write("go-on", ""); <-ended }
}

func (s *scene) forgetRenewals() {
	s.edit(", no-renewal", "")
	// An earlier row may have renewed, and the hosts record that, too.
	const backdate = `{ grep -rlZ renewalRun . || true; } | xargs -0r sed -i -E 's/("renewalRun": *")[0-9]{4}/\12001/'`
	s.sh(backdate)
	for i, machine := range s.machines {
		if machine != nil {
			s.root("[ -d /etc/muster ] || exit 0; cd /etc/muster; "+backdate, i)
		}
	}
}

// hideSharedDir moves the backup to a directory, and gives one host its own disk there.
func (s *scene) hideSharedDir(host func() int) {
	s.sh("mkdir -p -m 1777 shared/lab")
	s.edit("backup: .*", "backup: {to: "+sharedDir+"/lab, every: 1s}")
	s.run("muster apply")
	s.root("mount -t tmpfs local "+sharedDir+"; install -d -o muster -g muster "+sharedDir+"/lab", host())
}

func (s *scene) showSharedDir(f provision.Finding) {
	s.root("umount -l "+sharedDir, slices.Index(s.names, f.Where))
	s.follow(f)
}
