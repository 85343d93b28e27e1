package hardened

// host is a kind of host. Its scripts run as root on every machine.
type host struct {
	name string
	// machines is the number of controllers, if there is more than one.
	machines  int
	inventory string
	setup     string
	// refusal are texts that apply and doctor print until fix has run. $hint is the first hint.
	refusal []string
	fix     string
	// check runs after the installation.
	check string
}

const functions = `unit=/etc/systemd/system/musterd.service
sshd() { printf '%s\n' "$@" >/etc/ssh/sshd_config.d/test.conf; systemctl restart ssh; }
sudoers() { echo "Defaults $1" >>/etc/sudoers.d/test; }
remount() { for dir in "${@:2}"; do mkdir -p "$dir"; mount --bind -o "$1" "$dir" "$dir"; done; }
lacks() { [ "$(grep -Ec "$1" "$2")" = 0 ]; }
firewall() { nft "table inet test { chain input { type filter hook input priority 0; iif eth0 tcp dport 2379-2380 $1; }; }"; }
without_bash() { usermod --shell /bin/sh admin; chmod 0700 /usr/bin/bash; }
# Scripts of muster find these first.
prefer() { for tool in "${@:2}"; do ln -s "$1" "/usr/local/sbin/$tool"; ln -s "$1" "/usr/local/bin/$tool"; done; }
data_disk() { mkdir /var/lib/muster; mount -t tmpfs -o size=2g data /var/lib/muster; }
`

func hosts() []host {
	closedPorts := []string{"the peer port of node1 cannot be reached from node2", "firewall-cmd --permanent --add-port=2380/tcp", "ufw allow 2380/tcp"}
	return []host{
		{name: "no-forwarding-one-session", machines: 3, setup: `sshd 'DisableForwarding yes' 'MaxSessions 1'`},
		{
			name:    "no-forwarding-no-bash",
			setup:   `sshd 'AllowTcpForwarding no'; without_bash; rm /usr/bin/busybox`,
			refusal: []string{"sshd does not forward", "install bash", "AllowTcpForwarding yes"},
			fix:     `chmod 0755 /usr/bin/bash`,
		},
		{
			name:      "noexec-umask-secure-path",
			inventory: "server: {dataDir: /srv/new/data, programDir: /opt/new/bin}",
			setup: `remount noexec /tmp /var/tmp /dev/shm /home; sshd 'MaxSessions 2'
sudoers umask=0077; sudoers secure_path=/usr/bin; echo 'session optional pam_umask.so umask=0077' >>/etc/pam.d/sshd`,
			check: `grep ^ExecStart=/opt/new/bin/musterd $unit`,
		},
		{
			name: "uutils-sudo-rs", inventory: "ignoreWarnings: [in-memory]",
			setup: `sshd 'DisableForwarding yes'; data_disk
prefer /usr/bin/coreutils $(ls /usr/lib/cargo/bin/coreutils); prefer /usr/lib/cargo/bin/sudo sudo
sudo --version 2>&1 | grep sudo-rs`,
		},
		{
			name: "busybox", inventory: "ignoreWarnings: [in-memory]",
			setup: `sshd 'DisableForwarding yes'; data_disk; without_bash; prefer /usr/bin/busybox $(busybox --list)`,
		},
		{name: "read-only-usr", setup: `remount ro /usr`, check: `grep ^ExecStart=/opt/bin/musterd $unit`},
		{
			name:    "read-only-usr-noexec-opt",
			setup:   `remount ro /usr; remount noexec /opt`,
			refusal: []string{"/opt/bin is on a file system that is mounted with noexec", "server.programDir"},
			fix:     `umount /opt`,
		},
		{
			// Simulated: the host's own systemd only reports that version.
			name: "systemd-239",
			setup: `printf '%s\n' '#!/bin/sh' '[ "$1" = --version ] || exec /usr/bin/systemctl "$@"' 'echo systemd 239' >/opt/systemctl
chmod +x /opt/systemctl; prefer /opt/systemctl systemctl`,
			inventory: "backup: {schedule: daily}",
			check: `for file in $unit ${unit%.service}-backup.service; do
	lacks '^(Protect(Proc|Clock|KernelLogs|Hostname)|RestrictSUIDSGID)=' $file
	grep ^ProtectSystem= $file
done
systemctl start musterd-backup`,
		},
		{
			// Simulated: the real daemon would watch file systems of the machine that runs the test.
			name: "fapolicyd",
			setup: `mkdir -p /etc/fapolicyd/trust.d; printf '%s\n' 'permissive = 0' 'integrity = sha256' >/etc/fapolicyd/fapolicyd.conf
echo '/usr/local/bin/musterd 1 of-another-version' >/etc/fapolicyd/trust.d/musterd
systemd-run --unit fapolicyd sleep infinity; prefer /usr/bin/true fapolicyd-cli`,
			refusal: []string{"fapolicyd has no trust entry", "fapolicyd-cli --update"},
			fix:     `eval "${hint#*: }"`,
			check:   `f=/usr/local/bin/musterd; grep -x "$f $(stat -c %s $f) $(sha256sum <$f | cut -c-64)" /etc/fapolicyd/trust.d/musterd`,
		},
		{
			name:      "backup-directory-of-root",
			setup:     `mkdir /srv/backup`,
			inventory: "backup: {to: /srv/backup}",
			refusal:   []string{"the user muster may not write the continuous backup to /srv/backup"},
			fix:       `eval "${hint#* -- }"`,
		},
		{name: "firewall-and-noexec", machines: 2, setup: `firewall drop; remount noexec /var/tmp`, refusal: closedPorts},
		{name: "firewall-drops", machines: 2, setup: `firewall drop; sshd 'DisableForwarding yes'`, refusal: closedPorts, fix: `nft flush ruleset`},
		{name: "firewall-prohibits", machines: 2, setup: `firewall 'reject with icmpx admin-prohibited'`, refusal: closedPorts},
		{name: "firewall-resets", machines: 2, setup: `firewall 'reject with tcp reset'`, refusal: closedPorts},
	}
}
