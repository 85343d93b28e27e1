package lab

import (
	"path/filepath"
	"strings"
	"testing"

	"muster/provision/test/support/testenv/realhost"
)

// The checks only look. One that tried a reboot would cause it on the day when the guard is broken.
func TestLabSparesTheMachine(t *testing.T) {
	needHosts(t)
	w := realhost.NewWorkstation(t)
	h := w.NewHost(*rootfs, "machine", 10)
	scripts, err := filepath.Abs("../../../../examples/lab")
	if err != nil {
		t.Fatal(err)
	}
	h.Mount(scripts, "/srv/lab", "ro")
	h.Boot()

	const noSysrq = "test ! -w /proc/sysrq-trigger"
	for _, c := range []struct{ name, script string }{
		{"the workstation has no way to the systemd of the machine", `test ! -e /run/systemd; test ! -e /run/dbus; test ! -e /run/initctl
[ "$(stat -c %d /run)" != "$(stat -c %d /)" ]`},
		{"the workstation may not reboot", `(( (0x$(awk '/^CapBnd/ { print $2 }' /proc/self/status) >> 22 & 1) == 0 )) # CAP_SYS_BOOT`},
		{"the workstation has no sysrq", noSysrq},
	} {
		if _, err := w.Run(c.script); err != nil {
			t.Errorf("want: %s: %v", c.name, err)
		}
	}
	for _, c := range []struct{ name, script string }{
		{"a host has no sysrq", noSysrq},
		{"a host has a memory limit", "test ! -e /sys/fs/cgroup/memory.max || grep -v max /sys/fs/cgroup/memory.max"},
		{"the OOM killer takes a member first", `[ "$(systemd-run -qP -p OOMScoreAdjust=-997 cat /proc/self/oom_score_adj)" = 1000 ]`},
	} {
		if _, err := h.Run(c.script); err != nil {
			t.Errorf("want: %s: %v", c.name, err)
		}
	}

	t.Run("require", func(t *testing.T) {
		out, err := h.Run(requireServices)
		if want := "own: enabled active\nnew: disabled inactive\npolicy: exit 0\n"; err != nil || !strings.HasSuffix(out, want) {
			t.Errorf("%v\n%s\nwant at the end:\n%s", err, out, want)
		}
	})
}

// requireServices makes two packages that enable and start a service as Debian's do. The owner of the
// machine has installed one of them, and has a policy that allows every start.
const requireServices = `mkdir /srv/packages; cd /srv/packages
for name in own new; do
	mkdir -p $name/{DEBIAN,usr/bin,lib/systemd/system}
	printf '%s\n' "Package: $name" 'Version: 1' 'Architecture: all' 'Maintainer: test' 'Description: test' >$name/DEBIAN/control
	printf '%s\n' '#!/bin/sh' "deb-systemd-helper enable $name.service" 'systemctl daemon-reload' \
		"deb-systemd-invoke start $name.service" >$name/DEBIAN/postinst
	printf '%s\n' '#!/bin/sh' 'exec sleep infinity' >$name/usr/bin/$name
	printf '%s\n' '[Service]' "ExecStart=/usr/bin/$name" '[Install]' WantedBy=multi-user.target >$name/lib/systemd/system/$name.service
	chmod -R 755 $name/{DEBIAN,usr}
	dpkg-deb --build $name
	printf '%s\n' "$(<$name/DEBIAN/control)" "Filename: $name.deb" "Size: $(stat -c %s $name.deb)" \
		"SHA256: $(sha256sum <$name.deb | cut -c -64)" '' >>Packages
done
rm -f /etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list
printf '%s\n' '#!/bin/sh' 'exit 0' >/usr/sbin/policy-rc.d
chmod 755 /usr/sbin/policy-rc.d
dpkg --install own.deb

/srv/lab/require own:own new:new
for name in own new; do echo "$name: $(systemctl is-enabled $name) $(systemctl is-active $name)"; done
echo "policy: $(tail -n 1 /usr/sbin/policy-rc.d)"`
