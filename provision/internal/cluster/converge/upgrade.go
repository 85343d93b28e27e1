package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/coreos/go-semver/semver"
	"github.com/xhit/go-str2duration/v2"

	"muster/kvserver/report"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdbinary"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/inventory/calendar"
	"muster/provision/plan"
	"muster/templates"
)

// Migration finds out whether the server of the inventory can use the data of the hosts.
type Migration struct {
	*engine.Run
	programs install.Programs
	members  *membership.Cluster
	copy     *Copy
	risks    *Risks
	desired  *Desired
	observer *Observer
	servers  *Servers

	// ServerChange is set if the server of the inventory cannot use the data of the hosts.
	ServerChange *diagnosis.ServerChange
}

const setBack = "to keep the present server, set server.binary back, or get the current inventory"

// checkUpgrades finds a server that cannot use the data of the installed one. apply changes it only on a whole cluster.
func (s *Migration) checkUpgrades(ctx context.Context) error {
	if err := s.FindServerChange(ctx); err != nil || s.ServerChange == nil {
		return err
	}
	moves, err := s.observer.Roster.Members.Moves(s.members.Wanted())
	if err != nil {
		return err
	}
	var obstacle string
	switch {
	case len(s.Replaces) > 0:
		obstacle = "a member is replaced"
	case len(s.Absent) > 0:
		obstacle = "a host is left out: " + strings.Join(engine.Names(s.Absent), ", ")
	case len(s.Only(hasBegun)) < len(s.Hosts), len(s.observer.Roster.Members) > 0 && len(moves) > 0:
		obstacle = "members join, leave or get new addresses"
	case len(s.Only(s.desired.moves)) > 0:
		obstacle = "the data moves to another directory"
	default:
		return nil
	}
	cause := fmt.Errorf("the server cannot change from %s to %s while %s", s.ServerChange.From, s.ServerChange.To, obstacle)
	return engine.Local(hint.Add(cause,
		"set server.binary back, and repeat this command; migrate to the other server afterwards, with muster apply"))
}

// FindServerChange sets ServerChange. The programs must have been found.
func (s *Migration) FindServerChange(ctx context.Context) error {
	s.ServerChange = nil
	changes := make([]*diagnosis.ServerChange, len(s.Hosts))
	err := s.On(s.Only(hasBegun), func(h *engine.Host) (err error) {
		changes[slices.Index(s.Hosts, h)], err = s.changeOf(ctx, h)
		return err
	})
	change := cmp.Or(changes...)
	if err != nil || change == nil {
		return err
	}
	for _, h := range s.Hosts {
		if (s.desired.etcds[h.Name] == nil) != (s.desired.etcds[s.Hosts[0].Name] == nil) {
			cause := errors.New("the inventory has etcd on some hosts and musterd on others, which cannot form one cluster")
			return engine.Local(hint.Add(cause, "give all hosts the same server.binary"))
		}
	}
	change.Cost, change.RestartsKubernetes = s.costOfTotalLoss(), len(s.Cluster.Callers()) > 0 && !s.copy.Is
	s.ServerChange = change
	return nil
}

// ForeseeServerChange is Foresee for ServerChange, if there is one.
func (s *Migration) ForeseeServerChange() error { return s.risks.Foresee(s.judgeServerChange()...) }

// PermitServerChange asks about ServerChange alone, for a plan. That only lists its other harms.
func (s *Migration) PermitServerChange(ctx context.Context) error {
	change, _ := errors.AsType[*diagnosis.Refusal](s.judgeServerChange()[0])
	if err := s.risks.accept(ctx, change); err != nil {
		return engine.Local(err)
	}
	return nil
}

func (s *Migration) judgeServerChange() (judged []error) {
	if s.ServerChange == nil {
		return nil
	}
	for _, action := range []diagnosis.Action{diagnosis.ChangeServer, diagnosis.DropV2} {
		judged = append(judged, diagnosis.Allow(diagnosis.Operation{Action: action, Server: *s.ServerChange}, s.observer.observation()))
	}
	return judged
}

// changeOf returns nil if the server of the inventory can use the data of a host.
func (s *Migration) changeOf(ctx context.Context, h *engine.Host) (*diagnosis.ServerChange, error) {
	next := s.desired.etcds[h.Name]
	program, err := s.programs.Find(ctx, install.ServerProgram, h.Server.Binary, h.Facts.Architecture())
	if err != nil {
		return nil, engine.Local(err)
	}
	change := &diagnosis.ServerChange{Instead: setBack, DropsV2: servesV2(h)}
	if h.Facts.MemberFile != "" {
		if next == nil {
			return nil, nil
		}
		release := cmp.Or(s.observer.Readings.Of(h.Name).Metrics.OrZero().Release, h.Facts.Record.Release)
		change.From, change.To = strings.TrimSpace("musterd "+release), "etcd "+next.String()
		return change, nil
	}
	if s.servers.hasServer(h, program) {
		return nil, nil
	}
	installed := s.installedEtcd(ctx, h)
	if installed == nil {
		return nil, ctx.Err()
	}
	if change.From = "etcd " + installed.String(); next == nil {
		change.To = strings.TrimSpace("musterd " + report.ReleaseOfProgram(program.Content()))
		return change, nil
	}
	if change.To = "etcd " + next.String(); next.Minor < installed.Minor && next.Minor < s.agreedMinor(*installed) {
		return change, nil
	}
	if err := etcdbinary.CheckUpgrade(*installed, *next); err != nil {
		change.Instead = hint.Of(err)
		return change, nil
	}
	return nil, nil
}

func servesV2(h *engine.Host) bool {
	parse := templates.ReadUnit
	if h.Unit().IsPod() {
		parse = templates.ReadPod
	}
	command, _, err := parse(h.Facts.Files[h.Unit().Path].Text)
	return err == nil && len(command) > 0 && etcdconfig.Of(command[1:], nil).On("enable-v2")
}

// costOfTotalLoss says what the backup of the inventory lacks at most.
func (s *Migration) costOfTotalLoss() string {
	switch b := s.Cluster.Backup; {
	case b == nil || b.To == "" || s.copy.BackupBelongsToOriginal():
		return "all writes since the last muster backup, because no backup is sent off the hosts"
	case !s.Cluster.SendsSnapshots():
		return "up to " + b.Every.Duration().String() + " of writes"
	case calendar.MaxGap(b.Schedule) > 0:
		return "up to " + str2duration.String(calendar.MaxGap(b.Schedule)) + " of writes, the time between two snapshots"
	}
	return "all writes since the last scheduled snapshot"
}

// agreedMinor returns the minor version of the cluster. It is lower than that of a member during an upgrade, and
// after etcdctl downgrade enable. That member can go back then.
func (s *Migration) agreedMinor(installed semver.Version) (minor int64) {
	for _, h := range s.Hosts {
		if v, err := semver.NewVersion(s.observer.Readings.Of(h.Name).Metrics.OrZero().ClusterVersion + ".0"); err == nil {
			minor = max(minor, v.Minor)
		}
	}
	stoppedForChange := slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return h.Facts.WorkingBytes > 0 })
	if minor == 0 && stoppedForChange { // otherwise stopped members may be in an upgrade that has failed, and need their way back
		return installed.Minor
	}
	return minor
}

// installedEtcd returns the version of the etcd that has the data of the host, or nil if
// that is unknown or another server. A program that does not run must not prevent its own repair.
func (s *Migration) installedEtcd(ctx context.Context, h *engine.Host) *semver.Version {
	text := ""
	if seen := s.observer.Readings.Of(h.Name); seen.Metrics.OrZero().Release == "" {
		text = cmp.Or(s.observer.Roster.Views[h.Name].Version, seen.Member.OrZero().View.Version)
	}
	ask := AskVersion(h)
	if h.Unit().IsPod() {
		pod, err := etcdconfig.OfManifest(h.Facts.Files[h.Unit().Path].Text)
		if text != "" || err != nil {
			version, _ := semver.NewVersion(text)
			return version
		}
		ask.Args = []string{pod.Image}
	}
	if told, err := etcdVersionBy(ctx, h, ask); err == nil {
		text = told
	}
	version, _ := semver.NewVersion(text)
	return version
}

// planServerChange takes the restarts out of the plan, because all members stop together.
func (s *Migration) planServerChange(p *plan.Plan) {
	p.Changes = slices.DeleteFunc(p.Changes, func(c plan.Change) bool {
		return c.Task == plan.RestartMember || c.Task == plan.StartMember || (c.Action == plan.Note && c.Kind == plan.Member)
	})
	p.Changes = append(p.Changes, plan.Change{Action: plan.Update, Kind: plan.Member, Name: "all", Details: []string{
		s.ServerChange.From + " -> " + s.ServerChange.To,
		"all members stop, and start again with all their data and a new cluster ID",
	}})
	for _, judged := range s.judgeServerChange() {
		s.risks.foresee(judged)
	}
}
