package collector

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"muster/kvserver/report"
	"muster/provision/base/section"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/query"
	"muster/provision/inventory"
	"muster/provision/onhost/diskroom"
	"muster/provision/remote"
	"muster/templates"
	"muster/templates/shellword"
)

// settings also has the command and the variables of the next start, with the drop-ins. A variable can have a secret.
type settings struct {
	diagnosis.Settings
	command, variables []string
}

//go:embed scripts/settings.sh
var settingsFunction string

// readSettings also fills the readings that share its session.
func readSettings(ctx context.Context, cluster *inventory.Cluster, h *Host, to *diagnosis.Host) (diagnosis.Settings, error) {
	unit := h.unit()
	name, parse := unit.Name, templates.ReadUnit
	if unit.IsPod() {
		name, parse = "", templates.ReadPod
	}
	installed, _, err := parse(h.Facts.Files[unit.Path].Text)
	if err != nil {
		return diagnosis.Settings{}, hint.Add(err, "run muster apply to write it again")
	}
	next := installed
	if live, _, err := templates.ReadPod(h.Facts.Files[unit.Manifest].Text); err == nil {
		next = live
	}
	kubelet := diskroom.KubeletFunctions
	if unit.IsPod() {
		kubelet = hostdata.ImageFunctions
	}
	sections, err := h.runParts(ctx, remote.Command{
		Label: "read the settings of the member", Functions: tryStartFunction + listFunction + environmentFunctions + settingsFunction + kubelet,
		Script: trialScript(h, next) + listScript(cluster, h) + environmentScript(h, installed) +
			shellword.Script("print_settings", h.mainPID(), name),
	})
	if err != nil {
		return diagnosis.Settings{}, err
	}
	snapshots, bytes := snapshotsIn(sections, cluster, h)
	to.LaterScheduled, to.Environment = snapshots, readingOf(parseEnvironment(sections, cluster.Backup, h, bytes))
	if err := sections.Named("cmdline", "drop-in", "restart").Err(); err != nil { // a drop-in may change the start, too
		return diagnosis.Settings{}, query.WithHint(h.Name, err)
	}
	to.StartCheck = trialOf(sections)
	at := slices.IndexFunc(h.Want.Files, func(f desired.File) bool { return f.Path == unit.Path })
	wanted, _, err := parse(string(h.Want.Files[at].Content))
	if err != nil {
		return diagnosis.Settings{}, err
	}
	s, err := compareSettings(sections, installed, wanted, h.Facts.Record.Release == report.Release())
	if err != nil {
		return s.Settings, err
	}
	if len(s.command)+len(s.variables) > 0 && !to.StartCheck.Absent() {
		if len(s.command) > 0 {
			next = s.command
		}
		to.StartCheck = retryStart(ctx, h, next, s.variables)
	}
	s.Edited, s.Stale = isEdited(next, wanted), s.Stale && !unit.IsPod()
	err = s.findOtherData(ctx, h)
	return s.Settings, err
}

// findOtherData keeps DataDir only if a person has directed the member to data that muster does not know.
func (s *settings) findOtherData(ctx context.Context, h *Host) error {
	s.DataDirFile = cmp.Or(s.DataDirFile, h.unit().Manifest, h.unit().Path)
	if h.unit().IsPod() {
		s.DataDir = ""
		if pod, err := etcdconfig.OfManifest(h.Facts.Files[h.unit().Manifest].Text); err == nil && pod.IsMusters() {
			s.DataDir = pod.OnHost(pod.Flags["data-dir"])
		}
	}
	var found section.List
	var err error
	if dir := path.Clean(s.DataDir); path.IsAbs(dir) && dir != h.Want.Member.DataDir && dir != h.Facts.Record.DataDir {
		found, err = h.run(ctx, remote.Command{Label: "look at " + dir, Script: `[ ! -e "$1/member" ] || section data`, Args: []string{dir}})
	}
	if !found.Has("data") {
		s.DataDir, s.DataDirFile = "", ""
	}
	return err
}

// compareSettings reads the sections of print_settings. Another release of muster sets other flags by
// itself, so the flags of its unit count only as far as both have them.
func compareSettings(sections section.List, installed, wanted []string, sameRelease bool) (s settings, err error) {
	s.Restart = sections.Get("restart").Subject
	var variables []string
	var override, variablesFile string
	for _, dropIn := range sections.Named("drop-in") {
		file, text := dropIn.Subject, dropIn.Output
		command, settings, err := templates.ReadUnit(text + "\n")
		if err != nil {
			return s, fmt.Errorf("%s: %w", file, err)
		}
		if len(command) > 0 {
			installed, override, s.command = command, file, command
		}
		for _, setting := range settings {
			if words, err := templates.SplitWords(setting.Value); err == nil && setting.Name == "Service/Environment" {
				s.variables = append(s.variables, words...)
			}
			if setting.Name == "Service/Restart" {
				s.RestartFile = file
			}
			for _, name := range serverVariable.FindAllString(setting.Value, -1) { // a value can be a secret
				variables, variablesFile = append(variables, name+" is set"), file
			}
		}
	}
	inEffect := installed
	running := strings.Split(strings.TrimSuffix(sections.Get("cmdline").Output, "\x00"), "\x00")
	if len(installed) > 0 && running[0] == installed[0] && override == "" {
		inEffect, s.Stale = running, len(differences(running, installed, true)) > 0
	}
	if len(wanted) > 0 { // the flags of a wrapper, such as ionice, are not the server's
		inEffect = inEffect[max(0, slices.Index(inEffect, wanted[0])):]
	}
	s.DataDir, s.DataDirFile = etcdconfig.Of(inEffect, nil)["data-dir"], override
	s.Differences = differences(inEffect, wanted, sameRelease || override != "")
	switch {
	case len(s.Differences) > 0 && override != "":
		s.DropIn, s.Defeats = override, true
	case len(s.Differences) == 0:
		s.DropIn, s.Differences = variablesFile, variables
	}
	return s, nil
}

var (
	serverVariable = regexp.MustCompile(`\bETCD_[A-Z0-9_]+`)
	// placement matches the flags that count only at the first start, or have findings of their own.
	placement = regexp.MustCompile(`^(initial-.*|.*-urls|data-dir)$`)
)

// isEdited leaves out the flags that apply takes from the installed unit.
func isEdited(have, want []string) bool {
	is, should := etcdconfig.Of(have, nil), etcdconfig.Of(want, nil)
	for _, kept := range []string{"initial-cluster", "initial-cluster-state"} {
		delete(is, kept)
		delete(should, kept)
	}
	for _, flags := range []etcdconfig.Flags{is, should} {
		token, _ := report.SplitToken(flags["initial-cluster-token"])
		flags["initial-cluster-token"] = cmp.Or(token, inventory.StackedToken)
	}
	return !maps.Equal(is, should)
}

func differences(have, want []string, all bool) (texts []string) {
	is, should := etcdconfig.Of(have, nil), etcdconfig.Of(want, nil)
	both := maps.Clone(is)
	maps.Copy(both, should)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if is[name] != should[name] && !placement.MatchString(name) && (all || is[name] != "" && should[name] != "") {
			texts = append(texts, fmt.Sprintf("--%s is %s instead of %s", name, cmp.Or(is[name], "unset"), cmp.Or(should[name], "unset")))
		}
	}
	return texts
}
