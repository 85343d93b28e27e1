package lab

import (
	"fmt"

	"muster/provision"
)

// dateOfImage is the clock of a board without a battery. To set it removes the script, and leaves the real clock alone.
const dateOfImage = `#!/bin/sh
case $* in "-u -s @"[0-9]*) exec rm "$0" ;; esac
exec /usr/bin/date -d "100 days ago" "$@"
`

// dateAhead stands in for a wrong clock, which the hosts share with the test's machine.
const dateAhead = `#!/bin/sh
exec /usr/bin/date -d '1 minute' "$@"
`

const (
	closeMetricsPort = "iptables -A OUTPUT -p tcp --dport 2381 -j REJECT --reject-with tcp-reset"
	openPorts        = "iptables -F OUTPUT"
	dropIn           = "/etc/systemd/system/musterd.service.d/local.conf"
)

// hostRows are accidents of one machine, its unit and its ports.
func hostRows() []row {
	return []row{{
		code:  "host-unreachable",
		cause: func(s *scene) { s.machines[1].PowerOff() },
		says:  "machine",
		fix:   func(s *scene, _ provision.Finding) { s.machines[1].Boot() },
	}, {
		code:  "clock-differs",
		cause: func(s *scene) { s.machines[1].Write("/usr/local/bin/date", dateAhead) },
		says:  "clock",
		fix:   fixOnHost(1, "rm /usr/local/bin/date"),
	}, {
		code: "clock-differs", name: "before the certificates",
		cause: func(s *scene) { s.machines[1].Write("/usr/local/bin/date", dateOfImage) },
	}, {
		code:  "member-stopped",
		cause: onHost(2, stopMember),
	}, {
		code:  "cannot-start",
		cause: func(s *scene) { s.whileStopped("chown -R root:root /etc/muster", 1) },
	}, {
		code:  "would-not-start",
		cause: onHost(1, "systemctl disable musterd"),
	}, {
		code: "would-not-start", name: "with another key",
		cause: onHost(1, "cat /etc/muster/pki/peer.key >/etc/muster/pki/server.key"),
	}, {
		code: "port-taken",
		cause: func(s *scene) {
			s.whileStopped("systemd-run --collect -u other python3 -m http.server 2380; timeout 60 sh -c 'until ss -ltn | grep -q :2380; do sleep 0.1; done'", 1)
		},
		says: "systemctl disable --now other.service",
		fix:  fixOnHost(1, "systemctl stop other"),
	}, {
		code: "port-taken", name: "at the next boot",
		cause: func(s *scene) {
			s.machines[1].Write("/etc/systemd/system/etcd.service", "[Service]\nExecStart=/usr/bin/etcd\n[Install]\nWantedBy=multi-user.target\n")
			s.root("systemctl enable etcd", 1)
		},
	}, {
		// It is not in a sample, because status has to run within the first 30 s of the member.
		code: "member-starting", long: true,
		cause: func(s *scene) {
			s.whileStopped("iptables -A OUTPUT -o eth0 -p tcp -m multiport --ports 2380 -m length --length 200:65535 -j DROP", 2)
		},
		says: "wait",
		fix:  fixOnHost(2, openPorts),
	}, {
		code:  "installation-differs",
		cause: onHost(1, "systemctl stop musterd-backup.timer"),
	}, {
		code:  "host-unfit",
		cause: onHost(1, "mv /usr/sbin/useradd /root"),
		says:  "install them",
		fix:   fixOnHost(1, "mv /root/useradd /usr/sbin"),
	}, {
		code:  "member-failing",
		cause: onHost(1, "systemctl kill -s STOP musterd"),
		fix:   runs("muster exec controller-1 -- systemctl restart musterd.service"),
	}, {
		code:  "member-restarted",
		cause: onHost(1, "systemctl kill -s KILL musterd"),
		lasts: true,
	}, {
		code: "disk-unmounted",
		cause: func(s *scene) {
			s.whileStopped("mount --make-private "+dataDisk+"; mount --bind "+dataDisk+" /mnt; umount "+dataDisk, 1)
		},
		says: "mount it",
		fix:  fixOnHost(1, "mount --bind /mnt "+dataDisk+"; mount --make-shared "+dataDisk+"; umount /mnt"),
	}, {
		code:  "disk-full",
		cause: onHost(1, fmt.Sprintf("fallocate -l $(($(df --output=avail -m %s | tail -n 1) - 300))M %[1]s/ballast", dataDisk)),
		says:  "free",
		fix:   fixOnHost(1, "rm "+dataDisk+"/ballast"),
	}, {
		code:  "system-disk-full",
		cause: onHost(1, "mount -t tmpfs -o size=100m,mode=0700 small /var/backups/muster"),
		says:  "enlarge it",
		fix:   fixOnHost(1, "umount /var/backups/muster"),
	}, {
		code:  "read-only-root",
		cause: onHost(1, "mount --bind /etc/systemd/system /etc/systemd/system && mount -o remount,bind,ro /etc/systemd/system"),
		says:  "mount it writable",
		fix:   fixOnHost(1, "umount /etc/systemd/system"),
	}, {
		code: "restart-off",
		cause: func(s *scene) {
			s.machines[1].Write(dropIn, "[Service]\nRestart=no\n")
			s.root("systemctl daemon-reload", 1)
		},
		says: "delete that line from " + dropIn,
		fix:  fixOnHost(1, "rm "+dropIn+"; systemctl daemon-reload"),
	}, {
		code: "port-closed", name: "only for new connections",
		cause: onHost(1, "iptables -A INPUT -p tcp --syn -m multiport --dports 2380 -j REJECT"),
		says:  "firewall",
		fix:   fixOnHost(1, "iptables -F INPUT"),
	}, {
		code: "port-closed", name: "also for its own host",
		cause: onHost(1, "iptables -A OUTPUT -p tcp -m multiport --ports 2380 -j DROP"),
		says:  "firewall",
		fix:   fixOnHost(1, openPorts),
	}, {
		code: "port-closed",
		cause: func(s *scene) {
			s.root("iptables -A OUTPUT -o eth0 -p tcp -m multiport --ports 2380 -j REJECT --reject-with tcp-reset", 1)
		},
		says: "firewall",
		fix:  fixOnHost(1, openPorts),
	}, {
		code:  "not-read",
		cause: onHost(1, closeMetricsPort),
		fix:   fixOnHost(1, openPorts),
	}, {
		code:  "not-compared",
		cause: func(s *scene) { s.root(closeMetricsPort, 0, 1, 2) },
		says:  "metrics port",
		fix:   func(s *scene, _ provision.Finding) { s.root(openPorts, 0, 1, 2) },
	}, {
		code: "settings-differ",
		cause: func(s *scene) {
			s.machines[1].Write(dropIn, "[Service]\nEnvironment=ETCD_SNAPSHOT_COUNT=5000\n")
			s.root("systemctl daemon-reload; systemctl restart musterd", 1)
		},
		says: "delete that file",
		fix: func(s *scene, f provision.Finding) {
			s.root("rm "+dropIn, 1)
			runs("muster apply")(s, f)
		},
	}, {
		code: "backup-broken", name: "snapshot",
		cause: onHost(1, "mount -t tmpfs -o ro,size=1g,mode=0700 broken /var/backups/muster; ! systemctl start musterd-backup"),
		fix: func(s *scene, f provision.Finding) {
			s.follow(f)
			s.root("umount /var/backups/muster", 1)
			runs("muster exec controller-1 -- systemctl restart musterd-backup.service")(s, f)
		},
	}, {
		code: "backup-broken", name: "store", long: true,
		cause: func(s *scene) {
			s.store.away.Store(true)
			s.put(0, "unsaved", "x")
		},
		says: "check ", // the S3 service, or the backup location
		fix: func(s *scene, f provision.Finding) {
			s.follow(f)
			s.store.away.Store(false)
		},
	}}
}
