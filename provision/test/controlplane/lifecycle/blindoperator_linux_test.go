package lifecycle

import (
	"strings"
	"time"

	"muster/provision"
	"muster/provision/test/support/testenv/realhost"
)

// followStatus runs the first command of status until all works, or a person is needed.
func (l *life) followStatus(m *realhost.Host, title string) (commands []string, outcome string) {
	const mostCommands = 3
	for {
		s := l.truthfulStatus(m, title)
		if len(commands) > 0 { // a kube-apiserver needs a moment to start or to connect again
			holdsWithin(45*time.Second, func() bool {
				s = l.truthfulStatus(m, title)
				return s.Healthy || firstProblem(s).Needs == ""
			})
		}
		f := firstProblem(s)
		switch {
		case s.Healthy:
			return commands, "all works"
		case f.Needs != "" && f.Needs != "earlier-fix" && f.Remedy != "":
			return commands, "a person must: " + f.Remedy
		case f.Needs != "" || f.Next == "" || len(commands) == mostCommands:
			l.t.Errorf("%s: after %q status names %q:\n%s", title, commands, f.Next, said(s))
			return commands, "there is no way out"
		}
		commands = append(commands, f.Next)
		args := strings.TrimPrefix(f.Next, "muster ")
		if f.Command == "apply" || f.Command == "replace" {
			args += " --yes"
		}
		if _, err := l.try(args); err != nil { // it may have repaired one change of two
			commands[len(commands)-1] += " (failed)"
		}
	}
}

func firstProblem(s provision.Status) provision.Finding {
	for _, f := range s.Findings {
		if !f.Warning {
			return f
		}
	}
	return provision.Finding{}
}

// truthfulStatus fails the test if status stays healthy for a minute in which the member does not serve, or nothing is stored.
func (l *life) truthfulStatus(m *realhost.Host, title string) (s provision.Status) {
	first := l.anyStatus()
	if !first.Healthy {
		return first
	}
	revision := func(s provision.Status) (newest int64) { // only the kube-apiserver writes
		for _, member := range s.Members {
			newest = max(newest, member.Revision)
		}
		return newest
	}
	truthful := func() bool {
		_, _ = apiOf(m)("POST", "/api/v1/namespaces/default/configmaps", `{"metadata":{"generateName":"blind"}}`) // quicker than its lease
		s = l.anyStatus()
		return !s.Healthy || (revision(s) > revision(first) && l.serves(m, memberProgram))
	}
	if !holdsWithin(time.Minute, truthful) {
		l.t.Errorf("%s: status exits with 0 after an outage of a minute:\n%s", title, said(s))
	}
	return s
}
