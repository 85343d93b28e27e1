package planning

import (
	"cmp"
	"slices"
	"strings"

	"muster/kvserver/report"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/desired"
	"muster/templates"
)

// unitDetails names the flags and settings in which two texts differ, as read
// takes them apart.
func unitDetails(have, want string, read func(string) ([]string, []templates.Setting, error)) []string {
	haveCommand, haveSettings, haveErr := read(have)
	wantCommand, wantSettings, wantErr := read(want)
	if haveErr != nil || wantErr != nil {
		return []string{"it cannot be read"}
	}
	var details []string
	if program(haveCommand) != program(wantCommand) {
		details = append(details, arrow("program", program(haveCommand), program(wantCommand)))
	}
	details = append(details, flagDetails(etcdconfig.Arguments(haveCommand), etcdconfig.Arguments(wantCommand))...)
	details = append(details, settingDetails(haveSettings, wantSettings)...)
	if len(details) == 0 {
		details = []string{"only its comments or its layout differ"}
	}
	return details
}

func program(command []string) string {
	if len(command) == 0 {
		return ""
	}
	return command[0]
}

func arrow(name, from, to string) string {
	if from == "" {
		from = `""`
	}
	if to == "" {
		to = `""`
	}
	return name + ": " + from + " -> " + to
}

func flagDetails(have, want []etcdconfig.Argument) []string {
	var details []string
	for _, w := range want {
		i := slices.IndexFunc(have, func(h etcdconfig.Argument) bool { return h.Name == w.Name })
		switch {
		case i < 0:
			details = append(details, "--"+w.Name+": not set -> "+cmp.Or(w.Value, "set"))
		case have[i].Value != w.Value:
			details = append(details, arrow("--"+w.Name, have[i].Value, w.Value))
		}
	}
	for _, h := range have {
		if !slices.ContainsFunc(want, func(w etcdconfig.Argument) bool { return w.Name == h.Name }) {
			details = append(details, "--"+h.Name+": "+cmp.Or(h.Value, "set")+" -> not set")
		}
	}
	return details
}

// settingDetails compares settings, of which one name may occur several times.
func settingDetails(have, want []templates.Setting) []string {
	values := func(settings []templates.Setting, name string) string {
		var all []string
		for _, s := range settings {
			if s.Name == name {
				all = append(all, s.Value)
			}
		}
		return strings.Join(all, ", ")
	}
	var details, told []string
	for _, s := range slices.Concat(want, have) {
		if slices.Contains(told, s.Name) {
			continue
		}
		told = append(told, s.Name)
		if from, to := values(have, s.Name), values(want, s.Name); from != to {
			details = append(details, arrow(s.Name, from, to))
		}
	}
	return details
}

// commandOf reads the command line from a unit or the manifest of a static pod.
func commandOf(unit string) (flags []etcdconfig.Argument, isPod bool) {
	if pod, _, err := templates.ReadPod(unit); err == nil {
		return etcdconfig.Arguments(pod), true
	}
	command, _, err := templates.ReadUnit(unit)
	if err != nil {
		return nil, false
	}
	return etcdconfig.Arguments(command), false
}

// Addresses reads from a unit, or the manifest of a static pod, where its member
// answers. What the unit does not set is taken from the member that is wanted.
func Addresses(unit string, want desired.Member) desired.Member {
	flags, _ := commandOf(unit)
	for _, f := range flags {
		first, _, _ := strings.Cut(f.Value, ",")
		if first == "" {
			continue
		}
		switch f.Name {
		case "advertise-client-urls":
			want.ClientURL = first
		case "data-dir":
			want.DataDir = f.Value
		case "initial-advertise-peer-urls":
			want.PeerURL = first
		case "listen-metrics-urls":
			want.MetricsURL = strings.NewReplacer("//0.0.0.0:", "//127.0.0.1:", "//[::]:", "//127.0.0.1:").Replace(first)
		}
	}
	return want
}

// BootstrapOf reads from a unit, or the manifest of a static pod, what its member
// was told about the cluster; ok is false when it does not say.
func BootstrapOf(unit string) (b desired.Bootstrap, ok bool) {
	flags, isPod := commandOf(unit)
	if isPod {
		b.State = "new" // as etcd takes it when it is not told
	}
	for _, f := range flags {
		switch f.Name {
		case "initial-cluster":
			b.InitialCluster = f.Value
		case "initial-cluster-state":
			b.State = f.Value
		case "initial-cluster-token":
			_, b.TokenSuffix = report.SplitToken(f.Value)
		}
	}
	return b, b.InitialCluster != "" && (b.State == "new" || b.State == "existing")
}

// Names lists the members of a Bootstrap.
func Names(b desired.Bootstrap) []string {
	var names []string
	for _, member := range strings.Split(b.InitialCluster, ",") {
		if name, _, ok := strings.Cut(member, "="); ok && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
