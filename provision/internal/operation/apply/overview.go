package apply

import (
	"context"
	"slices"
	"strings"

	"muster/kvserver/report"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/etcd/etcdbinary"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/install"
	"muster/provision/plan"
	"muster/provision/remote"
)

// overview describes the plan of an operation whose hosts have been compared. installed has the release of
// the musterd that each host will lose.
func overview(ctx context.Context, s *converge.State, installed map[string]string) (o plan.Overview) {
	var servers, leader []string
	names := map[*remote.Payload]string{}
	for _, h := range s.Hosts {
		view := s.Observer.Roster.Views[h.Name]
		switch restarts := planning.Restarts(h.Planned); {
		case !shared.WasInstalled(h):
			o.NewHosts = append(o.NewHosts, h.Name)
		case restarts && view.Leader != 0 && view.Leader == view.MemberID:
			leader = []string{h.Name + " (leader)"}
		case restarts:
			o.Restarts = append(o.Restarts, h.Name)
		}
		path := install.ProgramPath(h, install.ServerProgram)
		if !slices.ContainsFunc(h.Planned, func(c plan.Change) bool { return c.Task == plan.UploadProgram && c.Name == path }) {
			continue
		}
		program, err := s.Programs.Find(ctx, install.ServerProgram, h.Server.Binary, h.Facts.Architecture())
		if err != nil { // the upload reports it
			continue
		}
		if names[program] == "" {
			names[program] = serverName(program.Content())
		}
		server, from := names[program], installed[h.Name]
		if strings.HasPrefix(server, "etcd ") {
			from = view.Version
		}
		if from != "" {
			server = strings.Replace(server, " ", " "+from+" -> ", 1)
		}
		servers = append(servers, server)
	}
	slices.Sort(servers)
	o.Server, o.Restarts = strings.Join(slices.Compact(servers), ", "), append(o.Restarts, leader...)
	if change := s.Migration.ServerChange; change != nil {
		o.Server, o.Restarts = change.From+" -> "+change.To, []string{"all members at once"}
	}
	o.Harmful = s.Risks.Harmful()
	return o
}

func serverName(program []byte) string {
	if release := report.ReleaseOfProgram(program); release != "" {
		return "musterd " + release
	}
	if version := etcdbinary.VersionOf(program); version != nil {
		return "etcd " + version.String()
	}
	return "server.binary"
}
