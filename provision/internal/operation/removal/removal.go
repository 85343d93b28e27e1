// Package removal removes what the installer has installed on hosts.
package removal

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"muster/kvserver/report"
	"muster/pki"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/baseline"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/host/supervisor"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/preflight"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Removal removes the cluster from the hosts of a run.
type Removal struct {
	*engine.Run
	pki        *pki.Store
	members    *membership.Cluster
	copy       *converge.Copy
	risks      *converge.Risks
	observer   *converge.Observer
	ledger     *converge.Ledger
	kubernetes *converge.Kubernetes

	// Data says that the data of the members is removed, too.
	Data bool

	// Host is the one host to remove anything from; empty for all.
	Host string
	// Review, unless it is nil, is asked in place of the function of Confirm.
	Review func(hostdata.Outlook) (bool, error)

	copies map[string][]string // earlier data directories, by host
	voters map[string]int      // members that stay in the cluster, by the host of a voter

	// continuesElsewhere and isDrill are decided while the members still answer. A drill is a copy without writes of its own.
	continuesElsewhere, isDrill bool

	lists []plan.Change // of the kube-apiservers

	mu        sync.Mutex
	leftovers map[string]leftovers // by host
}

func newRemoval(s *converge.State) *Removal {
	return &Removal{
		Run: s.Run, pki: s.PKI, members: s.Members, copy: s.Copy, risks: s.Risks, observer: s.Observer, ledger: s.Ledger,
		kubernetes: s.Kubernetes,
	}
}

// Look finds data directories that earlier operations have moved aside, and other copies of the data.
// In a reset it comes after AskMembers.
func (r *Removal) Look(ctx context.Context) error {
	r.copy.Find()
	r.continuesElsewhere = r.outlivedByQuorum() || r.hasMoved()
	r.isDrill = r.copy.Is && r.Data && r.Host == "" && r.lacksOwnWrites(ctx)
	r.copies, r.leftovers = map[string][]string{}, map[string]leftovers{}
	for _, h := range r.Hosts {
		for _, aside := range h.Facts.Aside {
			r.copies[h.Name] = append(r.copies[h.Name], aside.Path)
		}
		for left := range strings.Lines(h.Facts.Record.LeftAside) {
			if left = strings.TrimSuffix(left, "\n"); !slices.Contains(r.copies[h.Name], left) {
				r.copies[h.Name] = append(r.copies[h.Name], left)
			}
		}
		if r.Data && h.Facts.DataUnmounted && (r.Host == "" || r.Host == h.Name) {
			h.Warn(fmt.Sprintf("the disk of %s is not mounted, so the data on it is not removed", h.Facts.MissingMount))
		}
	}
	return r.On(r.Only(func(h *engine.Host) bool { return r.Data && (r.Host == "" || r.Host == h.Name) }), func(h *engine.Host) error {
		l, err := r.findLeftovers(ctx, h)
		r.keep(h, l)
		return err
	})
}

// AskMembers finds the hosts whose members vote in a cluster that has further members.
func (r *Removal) AskMembers(ctx context.Context) error {
	r.copy.Find()
	running := r.Only(func(h *engine.Host) bool {
		_, apart := r.observer.Findings.With(diagnosis.Split).About(h.Name) // it has the member list of another cluster
		return h.Facts.Unit.Running() && !apart
	})
	if len(running) == 0 {
		return nil
	}
	if err := r.observer.Ask(ctx, running); err != nil {
		r.Log.Debug("cannot ask the members", "error", err)
	}
	r.voters = map[string]int{}
	others := 0
	for _, l := range r.observer.Roster.Members {
		if !slices.ContainsFunc(r.Hosts, func(h *engine.Host) bool { return r.observer.Roster.ID(h) == l.ID }) && !l.Learner {
			others++
		}
	}
	for _, h := range r.Hosts {
		if l, ok := r.observer.Roster.Members.Find(h.Want.Member); ok && !l.Learner && h.Facts.Unit.Running() && others > 0 {
			r.voters[h.Name] = others
		}
	}
	return nil
}

// Outlived reports whether the members show that the cluster has other hosts than those of the inventory.
func (r *Removal) Outlived() bool {
	var former, current int
	for _, h := range r.Hosts {
		var file report.MemberFile
		switch err := json.Unmarshal([]byte(h.Facts.MemberFile), &file); {
		case err != nil: // a host without data shows neither
		case file.Removed || file.Replaced:
			former++
		default:
			current++
		}
	}
	// A member that was down when it was removed does not know of that.
	mostHaveLeft := former > 0 && former >= current && r.observer.Roster.Leader == 0
	return len(r.voters) > 0 || mostHaveLeft
}

// cautions precede the list of a host for a caller that gets no outlook.
func (r *Removal) cautions(h *engine.Host) []string {
	switch others := r.voters[h.Name]; {
	case r.Review != nil:
	case others > 0:
		return []string{fmt.Sprintf("ITS MEMBER VOTES IN A RUNNING CLUSTER with %d members on other hosts, which need it for the quorum "+
			"(muster remove %s takes it out of the cluster first)", others, h.Name)}
	case r.Host == "" && r.observer.Roster.Views[h.Name].Leader != 0:
		serving := "CLUSTER " + r.Cluster.Name + " IS SERVING: its clients, such as Kubernetes, lose their database"
		// A drill has the name of its original. The warning stays whole, because a copy may have become production.
		if h.Facts.Record.Copy {
			serving = "THIS COPY OF " + serving
		}
		return []string{serving}
	}
	return nil
}

// describe lists what is removed from a host, one line each. It is empty when nothing of ours is
// there.
func (r *Removal) describe(h *engine.Host) []string {
	lines := r.cautions(h)
	if h.Facts.Unit.Loaded {
		lines = append(lines, "stop and disable "+h.Unit().Title())
	}
	lines = append(lines, planning.BackupLeftovers(h.Want.Paths, h.Facts)...)
	lines = append(lines, installed(h)...)
	for _, image := range h.Facts.Images {
		lines = append(lines, "the image "+image)
	}
	if !r.Data {
		return lines
	}
	if hasData(h) {
		lines = append(lines, h.Want.Member.DataDir+" AND ALL DATA IN IT")
	}
	for _, dir := range r.copies[h.Name] {
		lines = append(lines, dir+" with earlier data")
	}
	for _, d := range r.leftovers[h.Name].moved {
		lines = append(lines, d.Path+" with the data of an interrupted move")
	}
	lines = append(lines, r.leftovers[h.Name].working...)
	if l := r.leftovers[h.Name]; len(l.snapshots) > 0 {
		lines = append(lines, "the "+l.snapshotsText())
	}
	if h.Facts.Record != (actual.Record{}) {
		lines = append(lines, h.Want.Paths.Record)
	}
	if h.Facts.OwnUser {
		lines = append(lines, "the user "+h.Want.Account.User)
	}
	return lines
}

// hasData reports whether there is a data directory to remove. A mount point stays, so an empty one
// is ours only while the record says so.
func hasData(h *engine.Host) bool {
	if h.Facts.Data == actual.DataEmpty {
		return !h.Facts.DataIsMountPoint || h.Facts.Record != (actual.Record{})
	}
	return h.Facts.Data == actual.DataFilled
}

// installed returns the files, links and programs of ours that exist, without the record.
func installed(h *engine.Host) []string {
	var paths []string
	for _, f := range h.Want.Files {
		if _, exists := h.Facts.Files[f.Path]; exists {
			paths = append(paths, f.Path)
		}
	}
	for _, l := range h.Want.Links {
		if h.Facts.Files[l.Path].Target == l.Target {
			paths = append(paths, l.Path)
		}
	}
	for _, b := range h.Want.Binaries {
		if _, exists := h.Facts.Files[b.Path]; exists && b.Path != h.Want.Paths.Sender { // that goes with the timer
			paths = append(paths, b.Path)
		}
	}
	return paths
}

// Preflight refuses hosts on which something else than the cluster of the inventory may be
// installed.
func (r *Removal) Preflight(context.Context) error {
	if err := preflight.Outdated(r.Run, r.pki); err != nil {
		return err
	}
	found, err := preflight.Examiner{Run: r.Run, Store: r.pki}.Examine(r.Hosts, preflight.Privilege, r.checkOwner)
	if err != nil {
		return err
	}
	// The removal of one host leaves the certificates on the machines of the kube-apiservers.
	changed := slices.DeleteFunc(slices.Clone(r.APIServers), func(a *engine.Host) bool {
		return r.Host != "" || a.Controller() != nil || a.CertificatesManagedElsewhere
	})
	more, err := preflight.Examiner{Run: r.Run, Store: r.pki}.Examine(changed, preflight.Privilege)
	if err != nil {
		return err
	}
	found.Problems = append(found.Problems, more.Problems...)
	return found.OrNil()
}

func (r *Removal) checkOwner(e *preflight.Exam) error {
	record, dir := e.Facts.Record, e.Want.Member.DataDir
	owner := collector.TargetOf(r.Run).Owner()
	proven := record == actual.Record{} || owner.Trusts(e.Facts) || owner.Remembers(e.Facts)
	if !proven && !owner.HasCA() {
		e.Warn(fmt.Sprintf("%s has no CA, so only the name %q shows that this host belongs to the cluster of the inventory", r.Cluster.PKI.Dir, record.Cluster))
	}
	switch foreign := owner.Foreign(e.Facts); {
	case foreign != nil:
		e.Problem(foreign.Text, foreign.Hint)
	case !proven && owner.HasCA():
		e.Problem(fmt.Sprintf("this host trusts a different CA (SHA-256 %.16s...) than the one in %s, so it belongs to another cluster",
			record.CA, r.Cluster.PKI.Dir), collector.LeaveOut)
	case record == (actual.Record{}) && r.Data && e.Facts.Data == actual.DataFilled:
		e.Problem(dir+" contains data, and no record says that it belongs to this cluster", "remove it by hand if it is not needed")
	case r.Data && record != (actual.Record{}) && record.DataDir != dir && e.Facts.Data == actual.DataFilled && !isCopy(e.Facts):
		e.Problem(fmt.Sprintf("the member's data is in %s, but the inventory says %s", record.DataDir, dir), "set dataDir: "+record.DataDir)
	case r.Data && e.Facts.Data == actual.DataLink:
		e.Problem(dir+" is a symbolic link", "set dataDir to the real directory")
	}
	return nil
}

// isCopy reports whether a move has filled the data directory, and was interrupted before it had changed the record.
func isCopy(f actual.Facts) bool { return f.CopyOf != "" && f.CopyOf == f.Record.MemberID }

// Confirm shows what is to be removed and continues only if it is accepted.
func (r *Removal) Confirm(ask func(map[string][]string) (bool, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		removal := map[string][]string{}
		for _, h := range r.Hosts {
			if r.Host != "" && h.Name != r.Host {
				continue
			}
			if lines := r.describe(h); len(lines) > 0 {
				for _, kept := range r.leftovers[h.Name].kept {
					lines = append(lines, "BUT NOT "+kept.String())
				}
				removal[h.Name] = lines
			}
		}
		for _, a := range r.APIServers {
			if paths := apiserver.Delivered(a, r.pki); len(paths) > 0 {
				removal[a.Name] = append(removal[a.Name], paths...)
			}
		}
		for _, c := range r.lists {
			if c.Action == plan.Update {
				removal[r.Host] = append(removal[r.Host], fmt.Sprintf("its address from %s on %s (%s)", c.Name, c.Host, strings.Join(c.Details, "; ")))
			}
		}
		ok, err := r.ask(ask, removal)
		if err != nil {
			return engine.Local(err)
		}
		if !ok {
			return engine.ErrDeclined
		}
		return r.risks.Permit(ctx)
	}
}

func (r *Removal) ask(confirm func(map[string][]string) (bool, error), removal map[string][]string) (bool, error) {
	if r.Review != nil {
		// The member of an empty host still counts for the quorum.
		if o := r.outlook(removal); len(removal) > 0 || r.Host != "" && o.Members > 0 {
			return r.Review(o)
		}
	}
	if len(removal) == 0 || confirm == nil {
		return true, nil
	}
	return confirm(removal)
}

// StopMember stops the member and keeps it from starting at boot.
func StopMember(ctx context.Context, h *engine.Host) error {
	unit := h.Unit().Title()
	if !h.Facts.Unit.Loaded {
		return nil
	}
	err := h.ChangeByScript(ctx, "stopped and disabled "+unit, remote.Command{
		Label:     "stop " + unit,
		Functions: supervisor.Functions(h.Want), Script: `unit_stop && unit_disable`,
	})
	if err == nil {
		h.MarkUnloaded()
	}
	return err
}

// RemoveBackup stops and removes the timer that saves snapshots on the host.
func RemoveBackup(ctx context.Context, h *engine.Host) error {
	var units []plan.Change
	for _, unit := range planning.BackupLeftovers(h.Want.Paths, h.Facts) {
		units = append(units, plan.Change{Name: unit})
	}
	return install.RemoveBackup(ctx, h, units)
}

// RemoveFiles removes the installed files, links and programs, and the directories that are empty
// then.
func (r *Removal) RemoveFiles(ctx context.Context, h *engine.Host) error {
	if err := install.RemoveImages(ctx, h); err != nil {
		return err
	}
	paths := installed(h)
	if len(paths) == 0 {
		return nil
	}
	r.Log.Debug("remove", "host", h.Name, "paths", paths)
	if err := h.ChangeByScript(ctx, fmt.Sprintf("removed the binaries, the unit and the certificates (%d files)", len(paths)), remote.Command{
		Label:     "remove the installed files",
		Functions: supervisor.Functions(h.Want), Script: `rm -f -- "$@" && unit_reload && rm -f ` + h.Want.Paths.RestartMark,
		Args: append(paths, baseline.HostFile(r.Cluster.Name)),
	}); err != nil {
		return err
	}
	if h.Facts.Record == (actual.Record{}) { // no data stays that they could be about
		if err := forgetOperations(ctx, h); err != nil {
			return err
		}
	}
	return removeEmptyDirectories(ctx, h)
}

// forgetOperations counts as no change, as writing the records does not.
func forgetOperations(ctx context.Context, h *engine.Host) error {
	_, err := h.Remote.Run(ctx, remote.Command{
		Label: "remove the records of operations", Script: `rm -f -- "$1" "$1.new" "$2" "$2.new"`,
		Args: []string{h.Want.Paths.Operations, h.Want.Paths.LastSeen},
	})
	return err
}

func removeEmptyDirectories(ctx context.Context, h *engine.Host) error {
	for _, d := range slices.Backward(h.Want.Directories) {
		if d.Data || d.Shared {
			continue
		}
		_, err := h.Remote.Run(ctx, remote.Command{
			Label:  "remove " + d.Path + " if it is empty",
			Script: `if [ -d "$1" ] && [ -z "$(ls -A "$1")" ]; then rmdir "$1"; fi`,
			Args:   []string{d.Path},
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// RemoveData removes the member's data, also what was moved aside earlier, the working files of
// operations, the record that protects the data, and the account if it was created for the server.
func (r *Removal) RemoveData(ctx context.Context, h *engine.Host) error {
	if err := r.removeLeftovers(ctx, h); err != nil {
		return err
	}
	if hasData(h) {
		if err := h.ChangeByScript(ctx, "removed the data in "+h.Want.Member.DataDir, hostdata.Delete(h.DataDir())); err != nil {
			return err
		}
	}
	for _, earlier := range r.copies[h.Name] {
		if err := remove(ctx, h, "removed the earlier data in "+earlier, earlier); err != nil {
			return err
		}
	}
	if h.Facts.Record != (actual.Record{}) {
		if err := remove(ctx, h, "removed "+h.Want.Paths.Record, h.Want.Paths.Guard, h.Want.Paths.Record); err != nil {
			return err
		}
	}
	if err := forgetOperations(ctx, h); err != nil {
		return err
	}
	if err := removeEmptyDirectories(ctx, h); err != nil {
		return err
	}
	return removeAccount(ctx, h)
}

func remove(ctx context.Context, h *engine.Host, sentence string, paths ...string) error {
	return h.ChangeByScript(ctx, sentence, remote.Command{Label: "remove " + strings.Join(paths, " and "), Script: `rm -rf -- "$@"`, Args: paths})
}

func removeAccount(ctx context.Context, h *engine.Host) error {
	a := h.Want.Account
	if !h.Facts.OwnUser { // there is none, or it was there before
		return nil
	}
	// userdel removes the user's own group on some systems and leaves it on
	// others.
	return h.ChangeByScript(ctx, "removed the user "+a.User, remote.Command{
		Label:  "remove the user " + a.User,
		Script: `userdel "$1" && if getent group "$2" >/dev/null; then groupdel "$2"; fi`,
		Args:   []string{a.User, a.Group},
	})
}
