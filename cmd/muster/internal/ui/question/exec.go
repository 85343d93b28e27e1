package question

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"muster/provision/inventory"
	"muster/templates/shellword"
)

// Effect is what a command takes down, as far as its text shows.
type Effect struct {
	// Member is set for the member of a host, and Machine if the whole host goes away with it.
	Member, Machine bool
	// Lasts is set if it does not come back by itself.
	Lasts bool
}

func (e Effect) plus(other Effect) Effect {
	return Effect{e.Member || other.Member, e.Machine || other.Machine, e.Lasts || other.Lasts}
}

func ofMachine(reboots, halts bool) Effect {
	return Effect{Member: reboots || halts, Machine: reboots || halts, Lasts: halts && !reboots}
}

func ofMember(restarts, stops bool) Effect {
	return Effect{Member: restarts || stops, Lasts: stops && !restarts}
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
		return Effect{}
	}
	for node := range syntax.Preorder(file) {
		if call, ok := node.(*syntax.CallExpr); ok {
			var words []string
			for _, arg := range call.Args {
				words = append(words, literal(arg.Parts))
			}
			effect = effect.plus(ofCall(server, words))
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
		return Effect{}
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
		return ofMachine(!isDry && (program == "reboot" || has("-r", "--reboot")), !isDry)
	case "init", "telinit":
		return ofMachine(has("6"), has("0"))
	case "systemctl", "service":
		restarts := has("restart", "try-restart", "reload-or-restart", "kill")
		stops := has("stop") || has("disable", "mask") && has("--now")
		machine := ofMachine(has("reboot", "soft-reboot", "kexec"), has("poweroff", "halt"))
		return machine.plus(ofMember(hitsMember && restarts, hitsMember && stops))
	case "pkill", "killall":
		return ofMember(has(server, "etcd") && !has("-0"), false)
	}
	return Effect{}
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
