package clusters

import "testing"

// mountInMemory changes only what the first host reports.
func (l *lab) mountInMemory(point string) {
	l.t.Helper()
	l.sh(0, "mkdir -p /proc/self "+point+"; echo 'none "+point+" tmpfs rw 0 0' >/proc/self/mounts")
}

func TestOnlyANewMemberIsRefusedInMemory(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	for point, want := range map[string]string{
		"/var/lib": "/var/lib/muster is in memory, so a reboot deletes the data",
		"/etc":     "/etc/muster is in memory, so a reboot deletes the certificates and the record",
	} {
		l.mountInMemory(point)
		before := l.snapshot()
		l.mustFail(want, "add in-memory to ignoreWarnings")
		l.mustBeUntouched(before)
	}
	l.load("ignoreWarnings: [in-memory]\n")
	l.mustApply()

	l.load("")
	l.mountInMemory("/var/lib")
	l.mustApply()
	l.mustHaveWarned("/var/lib/muster is in memory")

	l.mountInMemory("/srv")
	l.cluster.Hosts[0].Server.DataDir = "/srv/data"
	l.mustFail("/srv/data is in memory")
}
