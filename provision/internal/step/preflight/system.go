package preflight

import (
	"fmt"
	"path"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/remote"
	"muster/templates"
)

// forwarding refuses a host through which muster cannot connect to the members.
func forwarding(e *Exam) {
	if e.Facts.Restrictions.NoForwarding {
		e.Problem(remote.ErrNoForwarding.Error(), hint.Of(remote.ErrNoForwarding))
	}
}

// listedOnce refuses a machine that an earlier entry of the inventory names, too.
func listedOnce(e *Exam) {
	i := slices.IndexFunc(e.run.Hosts, func(h *engine.Host) bool { return h.Facts.Identity == e.Facts.Identity })
	if e.Facts.Identity != "" && i >= 0 && e.run.Hosts[i] != e.Host {
		err := engine.SameMachine(e.Name, e.run.Hosts[i].Name)
		e.Problem(err.Error(), hint.Of(err))
	}
}

// directories refuses those that muster cannot write to, or that a new member cannot enter.
func directories(e *Exam) {
	r := e.Facts.Restrictions
	if r.Config.ReadOnly && !e.Facts.Unit.Loaded {
		e.Problem("/etc/systemd/system is on a read-only file system", "mount /etc writable")
	}
	if e.Facts.Data == actual.DataFilled {
		return
	}
	if r.Data.ReadOnly {
		e.Problem(e.Want.Member.DataDir+" is on a read-only file system", "mount it writable, or set server.dataDir to another directory")
	}
	for _, dir := range slices.Compact([]string{r.Programs.Closed, r.Data.Closed}) {
		if dir != "" && !e.Unit().IsPod() {
			e.Problem(fmt.Sprintf("the user %s, who runs the server, may not enter %s", e.Want.Account.User, dir), "allow it: chmod o+x "+dir)
		}
	}
}

// outlastsReboot refuses to create a member in memory, or to move its data there. A member that has data only gets a
// warning: the refused run may be its repair, or its move to a disk.
func outlastsReboot(e *Exam) {
	var found []diagnosis.Finding
	switch {
	case e.Move != nil:
		want, target := e.Want, actual.Facts{DataUnmounted: e.Move.Facts.DataUnmounted}
		want.Member.DataDir, target.Restrictions.Data = e.Move.To, e.Move.Facts.Restrictions.Data
		found = collector.InMemory(e.run.Cluster, want, target)
	case e.Facts.Data != actual.DataFilled:
		found = collector.InMemory(e.run.Cluster, e.Want, e.Facts)
	}
	for _, f := range found {
		e.Found(f)
	}
}

// movedPrograms refuses a new directory that lacks the installed server. Without that file, muster
// could neither check an upgrade nor roll it back.
func movedPrograms(e *Exam) {
	p := e.Want.Programs
	command, _, err := templates.ReadUnit(e.Facts.Files[e.Unit().Path].Text)
	if e.Unit().IsPod() || err != nil || len(command) == 0 || path.Base(command[0]) != p.Server {
		return
	}
	_, copied := e.Facts.Files[path.Join(p.Dir, p.Server)]
	if old := path.Dir(command[0]); old != p.Dir && !copied {
		e.Problem(fmt.Sprintf("the server is installed in %s, not in %s", old, p.Dir),
			fmt.Sprintf("set server.programDir: %s, or copy it first: install -D %s %s", old, command[0], path.Join(p.Dir, p.Server)))
	}
}

// Program adds what keeps a program with this content from being installed on a host, or from
// running there.
func Program(found *Error, h *engine.Host, b desired.Binary, content *remote.Payload) {
	if b.Program == desired.ImageProgram {
		return
	}
	add := func(text, fix string) {
		if !slices.Contains(found.Problems, Problem{Host: h.Name, Text: text, Hint: fix, Code: string(diagnosis.HostUnfit)}) {
			found.Add(h.Name, text, fix)
		}
	}
	const elsewhere = "set server.programDir to a directory that is writable and allows programs"
	p, r := h.Want.Programs, h.Facts.Restrictions
	switch {
	case r.Programs.NoExec:
		add(p.Dir+" is on a file system that is mounted with noexec", elsewhere)
	case r.Programs.ReadOnly && h.Facts.Files[b.Path].SHA256 != content.SHA256():
		add(p.Dir+" is on a read-only file system", elsewhere)
	case path.Base(b.Path) == p.Server && denies(r.Fapolicyd, content.SHA256()): // only root runs the client
		add(fmt.Sprintf("fapolicyd has no trust entry for this version of %s, so the user %s cannot run it", b.Path, h.Want.Account.User),
			fmt.Sprintf("add one on the host: echo '%s %d %s' >/etc/fapolicyd/trust.d/%s && fapolicyd-cli --update", b.Path, content.Size(), content.SHA256(), p.Server))
	}
}

func denies(f actual.Fapolicyd, sum string) bool {
	trusted := slices.Contains(f.Trusted, sum) || len(f.Trusted) > 0 && !f.Integrity
	return f.Enforces && !f.Allowed && !trusted
}
