package question

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"muster/provision"
	"muster/provision/inventory"
	"muster/provision/shellword"
)

// Effect is what a command does to the member of a host, as far as its text shows.
type Effect int

// The effects, from the mildest.
const (
	Harmless Effect = iota
	Restarts
	Stops
)

// Exec is the form for a command that takes several members down at once. rolling is the same command with --rolling.
func Exec(c *inventory.Cluster, hosts []string, effect Effect, rolling string) Form {
	down := named(c, hosts...)
	f := Form{
		Title: fmt.Sprintf("Take down %d of %s of %s at once", len(down), count(len(c.Hosts), "member"), c.Name), Hosts: down,
		Lost: []string{"the quorum"}, Pause: "until a majority runs again",
		Notes: []string{"to take one host at a time, run " + rolling},
	}
	if effect == Stops { // --rolling would wait for the first member in vain
		f.Notes[0] = "--rolling takes one host at a time, if the command also starts the member again"
		f.Undo = "when the hosts are on, run muster apply"
	}
	if len(c.Hosts) < 3 { // then one host at a time costs the quorum, too
		f.Notes = nil
	}
	return f
}

// CostsQuorum reports whether a cluster loses its quorum without the members of some hosts. Unless
// the status tells which members serve, all count as serving. The status may be nil.
func CostsQuorum(c *inventory.Cluster, hosts []string, s *provision.Status) bool {
	if s == nil || s.Verdict.Writes == "unknown" {
		return spare(len(c.Hosts), len(c.Hosts)-len(named(c, hosts...))) < 0
	}
	down := 0
	for _, m := range s.Members {
		if answers := m.RaftTerm > 0; answers && !m.Learner && slices.Contains(hosts, m.Name) {
			down++
		}
	}
	return s.Verdict.Writes == "yes" && down > s.Verdict.MayFail
}

// EffectOf reads the command of exec. It finds the usual slips, and cannot see what a script on the host does.
func EffectOf(c *inventory.Cluster, command []string) Effect {
	server := "musterd"
	if c.Instance != "" {
		server += "-" + c.Instance
	}
	if len(command) > 1 {
		return ofScript(server, shellword.Join(command...))
	}
	return ofScript(server, command[0])
}

func ofScript(server, script string) (effect Effect) {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil { // the shell of the host reports it
		return Harmless
	}
	for node := range syntax.Preorder(file) {
		if call, ok := node.(*syntax.CallExpr); ok {
			var words []string
			for _, arg := range call.Args {
				words = append(words, literal(arg.Parts))
			}
			effect = max(effect, ofCall(server, words))
		}
	}
	return effect
}

// literal returns a word without its quotes and its expansions.
func literal(parts []syntax.WordPart) (text string) {
	for _, part := range parts {
		switch p := part.(type) {
		case *syntax.Lit:
			text += p.Value
		case *syntax.SglQuoted:
			text += p.Value
		case *syntax.DblQuoted:
			text += literal(p.Parts)
		}
	}
	return text
}

func ofCall(server string, words []string) Effect {
	if len(words) == 0 {
		return Harmless
	}
	args := words[1:]
	has := func(wanted ...string) bool {
		return slices.ContainsFunc(args, func(arg string) bool { return slices.Contains(wanted, arg) })
	}
	hitsMember := slices.ContainsFunc(args, func(pattern string) bool {
		matches, _ := path.Match(strings.TrimSuffix(pattern, ".service"), server)
		return matches
	})
	switch program := path.Base(words[0]); program {
	case "sudo", "doas", "env", "exec", "nohup", "setsid", "nice", "timeout", "systemd-run":
		return ofCall(server, wrapped(args))
	case "sh", "bash", "dash":
		if i := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-") && strings.HasSuffix(arg, "c") }); i >= 0 {
			return ofScript(server, strings.Join(args[i+1:], " "))
		}
	case "reboot", "poweroff", "halt", "shutdown":
		isDry := has("--help", "-c", "-k", "--show", "-w", "--wtmp-only")
		return either(!isDry && (program == "reboot" || has("-r", "--reboot")), !isDry)
	case "init", "telinit":
		return either(has("6"), has("0"))
	case "systemctl", "service":
		return either(has("reboot", "soft-reboot", "kexec") || hitsMember && has("restart", "try-restart", "reload-or-restart", "kill"),
			has("poweroff", "halt") || hitsMember && (has("stop") || has("disable", "mask") && has("--now")))
	case "pkill", "killall":
		return either(has(server, "etcd") && !has("-0"), false)
	}
	return Harmless
}

// wrapped returns the command that follows the flags, variables and durations of a program such as sudo.
func wrapped(args []string) []string {
	for i, arg := range args {
		isValue := i > 0 && slices.Contains([]string{"-u", "--user", "--unit"}, args[i-1])
		if !isValue && !strings.Contains(arg, "=") && strings.IndexAny(arg, "-0123456789") != 0 {
			return args[i:]
		}
	}
	return nil
}

func either(restarts, stops bool) Effect {
	switch {
	case restarts:
		return Restarts
	case stops:
		return Stops
	}
	return Harmless
}
