package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/agext/levenshtein"

	"muster/kvserver"
	"muster/kvserver/hint"
	"muster/kvserver/report"
)

// options is the command line, the environment and the configuration file,
// read into one place.
type options struct {
	config     kvserver.Config
	version    bool
	checkStart bool
	configFile string
	log        logOptions
	// notes are logged once at start, such as flags that have no effect.
	notes []string
	// fix is the hint for the flag that was refused: the flag package drops it.
	fix string
}

func newOptions() *options {
	return &options{config: kvserver.Default(), log: defaultLog()}
}

// parse reads flags first, then ETCD_* variables for what no flag set; a
// configuration file, as in etcd, replaces both.
func parse(args, environment []string) (*options, error) {
	o := newOptions()
	o.config.AutoDisarmNoSpace = slices.Contains(environment, autoDisarmDefault)
	o.config.HandOverWhenSlow = slices.Contains(environment, handOverDefault)
	o.config.RedirectWhenSlow = slices.Contains(environment, redirectDefault)
	o.config.CompactNearQuota = slices.Contains(environment, compactDefault)
	for _, pair := range environment {
		if name, found := strings.CutPrefix(pair, report.ClusterVariable+"="); found {
			o.config.Archive.ClusterName = name
		}
	}
	flags := o.flags()
	if err := flags.Parse(args); err != nil {
		return nil, o.explain(err, flags)
	}
	if extra := flags.Args(); len(extra) > 0 {
		if extra[0] == "gateway" || extra[0] == "grpc-proxy" {
			return nil, hint.Add(fmt.Errorf("musterd has no command %q", extra[0]), "run musterctl %s", strings.Join(extra, " "))
		}
		return nil, hint.Add(fmt.Errorf("%q is not a valid flag", extra[0]), "musterd takes only flags: see musterd --help")
	}
	if o.version {
		return o, nil
	}
	if path := o.fileNamed(environment); path != "" {
		read, err := fromFile(path, given(flags))
		if err == nil {
			read.checkStart = o.checkStart
		}
		return read, err
	}
	if err := o.fromEnvironment(flags, environment); err != nil {
		return nil, err
	}
	if is := given(flags); slices.Contains(is, "listen-client-urls") && !slices.Contains(is, "advertise-client-urls") {
		return nil, errors.New("--advertise-client-urls is required when --listen-client-urls is set explicitly")
	}
	return o, nil
}

// flags makes the table's rows into flags that write to o.
func (o *options) flags() *flag.FlagSet {
	set := flag.NewFlagSet("musterd", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.Usage = func() {}
	for _, g := range o.table() {
		for _, r := range g.rows {
			off := r.value.String()
			for _, name := range append([]string{r.name}, r.old...) {
				set.Var(watched{r.value, func(string) error {
					err := o.accept(r, name, off)
					o.fix = hint.Of(err)
					return err
				}}, name, r.usage)
			}
		}
	}
	return set
}

// accept is called when a flag has been given; off is its default.
func (o *options) accept(r row, name, off string) error {
	switch {
	case r.only != "" && r.value.String() != off:
		return hint.Add(fmt.Errorf("not supported by this version: %s", r.only), "do not pass --%s", name)
	case r.noEffect != "":
		o.note("--%s is accepted but has no effect: %s", name, r.noEffect)
	case name != r.name:
		o.note("--%s is the old name of --%s", name, r.name)
	}
	return nil
}

func (o *options) note(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(o.notes, note) {
		o.notes = append(o.notes, note)
	}
}

// given lists the flags that were set.
func given(set *flag.FlagSet) []string {
	var names []string
	set.Visit(func(f *flag.Flag) { names = append(names, f.Name) })
	return names
}

// explain adds a hint to an error of the flag package.
func (o *options) explain(err error, set *flag.FlagSet) error {
	const unknown = "flag provided but not defined: -"
	name, found := strings.CutPrefix(err.Error(), unknown)
	switch {
	case found:
		return unknownName("flag --", name, names(set, ""))
	case o.fix != "":
		return hint.Add(err, "%s", o.fix)
	default:
		return err
	}
}

// names returns the names of the flags with a prefix, without it.
func names(set *flag.FlagSet, prefix string) []string {
	var all []string
	set.VisitAll(func(f *flag.Flag) {
		if name, ok := strings.CutPrefix(f.Name, prefix); ok {
			all = append(all, name)
		}
	})
	return all
}

func unknownName(what, name string, known []string) error {
	nearest, distance := "", len(name)/2+1
	for _, each := range known {
		d := levenshtein.Distance(name, each, nil)
		if strings.HasSuffix(name, "-"+each) {
			d = -len(each) // the name has only a prefix too much
		}
		if d < distance {
			nearest, distance = each, d
		}
	}
	if nearest == "" {
		return hint.Add(fmt.Errorf("unknown %s%s", what, name), "see musterd --help")
	}
	return hint.Add(fmt.Errorf("unknown %s%s", what, name), "did you mean %s%s?", what[strings.LastIndex(what, " ")+1:], nearest)
}
