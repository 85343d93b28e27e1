package lifecycle

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/provision/test/support/testenv/realhost"
)

var (
	panicked = regexp.MustCompile(`(?m)^(panic|fatal error): .*`)
	// unitChange is how muster asks for a new list of members in a systemd unit.
	unitChange = regexp.MustCompile(`in (\S+\.service) on (\S+), set (--etcd-servers\S*?)=(\S+)`)
	errorLine  = regexp.MustCompile(`(?m)^error: .*`)
)

// try runs muster on the workstation. A panic ends the life.
func (l *life) try(args string) (string, error) {
	l.t.Helper()
	l.logf("$ muster %s", args)
	script := "muster " + args
	if l.bucket {
		script = roleVariable + " " + script
	}
	out, err := l.Run(script)
	if err != nil {
		err = errors.Unwrap(err)
	}
	l.logf("%s\n[%v]", out, map[bool]any{true: "ok", false: err}[err == nil])
	if line := panicked.FindString(out); line != "" {
		l.fatalf("muster %s: %s", args, line)
	}
	if err != nil {
		err = fmt.Errorf("muster %s: %w: %s", args, err, errorLine.FindString(out))
	}
	return out, err
}

// muster runs a command that must succeed. It makes the changes of units that the command
// prints, and repeats a command that has stopped for them.
func (l *life) muster(args string) string {
	l.t.Helper()
	for range 3 {
		out, err := l.try(args)
		if changed := l.changeUnits(out); err == nil || !l.trustIfAsked(out) && !changed {
			l.check(err)
			return out
		}
	}
	l.fatalf("muster %s stops for other changes each time", args)
	return ""
}

// trustIfAsked is for a machine with a kube-apiserver whose host key was in the deleted entry of a controller.
func (l *life) trustIfAsked(printed string) bool {
	asked := strings.Contains(printed, "run muster trust")
	if asked {
		_, err := l.try("trust --yes")
		l.check(err)
	}
	return asked
}

func (l *life) changeUnits(printed string) (changed bool) {
	requests := unitChange.FindAllStringSubmatch(printed, -1)
	for _, m := range l.plane.machines() {
		flags := map[string]string{}
		for _, r := range requests {
			if r[1] == apiServer+".service" && (r[2] == m.Name || r[2] == memberName(eventsCluster, m)) {
				flags[r[3]] = r[4]
			}
		}
		changed = l.plane.changeUnit(m, flags) || changed
	}
	return changed
}

// clusters returns the names of those in the inventory.
func (l *life) clusters() []string {
	if l.events {
		return []string{mainCluster, eventsCluster}
	}
	return []string{mainCluster}
}

// memberName differs between the clusters, because they share a certificate directory.
func memberName(cluster string, m *realhost.Host) string {
	if cluster == eventsCluster {
		return m.Name + "-events"
	}
	return m.Name
}

// document is a mapping of the inventory.
type document map[string]any

// section creates the mapping below a key if it is missing.
func (d document) section(key string) document {
	if d[key] == nil {
		d[key] = document{}
	}
	return d[key].(document)
}

func (l *life) readInventory() (all []document) {
	text, err := os.ReadFile(l.Dir + "/muster.yaml")
	l.check(err)
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var d document
		err := decoder.Decode(&d)
		if errors.Is(err, io.EOF) {
			return all
		}
		l.check(err)
		all = append(all, d)
	}
}

func (l *life) writeInventory(all []document) {
	var texts []string
	for _, d := range all {
		text, err := yaml.Marshal(d)
		l.check(err)
		texts = append(texts, string(text))
	}
	l.Write("muster.yaml", strings.Join(texts, "---\n"))
}

// listControllers edits the inventory once. The entries that stay keep their host keys.
func (l *life) listControllers() {
	all := l.readInventory()
	for _, d := range all {
		before, _ := d["controllers"].([]any)
		var entries []any
		for _, m := range l.controllers {
			entry := document{"name": memberName(d["cluster"].(string), m), "address": l.sshAddress(numberOf(m))}
			if at := slices.IndexFunc(before, func(e any) bool { return e.(document)["address"] == entry["address"] }); at >= 0 {
				entry = before[at].(document)
			}
			if entry["internalAddress"] = l.memberAddress(m); entry["internalAddress"] == entry["address"] {
				delete(entry, "internalAddress")
			}
			if delete(entry, "clientAddress"); l.clientNetwork {
				entry["clientAddress"] = l.clientAddress(m)
			}
			entries = append(entries, entry)
		}
		d["controllers"] = entries
	}
	l.writeInventory(all)
}
