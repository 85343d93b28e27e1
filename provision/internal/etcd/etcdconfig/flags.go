// Package etcdconfig reads the settings of an etcd as etcd does: from arguments, variables, a
// configuration file, or the manifest of a static pod. It is pure.
package etcdconfig

import (
	"cmp"
	"path"
	"regexp"
	"strconv"
	"strings"
)

// Flags are settings by the name of their flag, without dashes. No value is empty.
type Flags map[string]string

var flagWord = regexp.MustCompile(`^--?[a-zA-Z]`)

// Of reads the arguments behind the program, and variables of the form NAME=VALUE. If the result has
// config-file, etcd uses only that file.
func Of(arguments, environment []string) Flags {
	flags := Flags{}
	for _, variable := range environment {
		name, value, _ := strings.Cut(variable, "=")
		if flag, ok := strings.CutPrefix(name, "ETCD_"); ok {
			flags.set(strings.ToLower(strings.ReplaceAll(flag, "_", "-")), value)
		}
	}
	for _, a := range Arguments(arguments) {
		if a.IsSwitch {
			a.Value = "true"
		}
		flags.set(a.Name, a.Value)
	}
	return flags
}

// Argument is one flag of a command line. Its name has no dashes.
type Argument struct {
	Name, Value string
	IsSwitch    bool
}

// Arguments returns the flags of a command line in their order, also repeated ones. It skips the program.
func Arguments(words []string) (all []Argument) {
	for i, word := range words {
		switch name, value, joined := strings.Cut(strings.TrimLeft(word, "-"), "="); {
		case !flagWord.MatchString(word):
		case joined:
			all = append(all, Argument{Name: name, Value: value})
		case i+1 < len(words) && !flagWord.MatchString(words[i+1]):
			all = append(all, Argument{Name: name, Value: words[i+1]})
		default:
			all = append(all, Argument{Name: name, IsSwitch: true})
		}
	}
	return all
}

func (f Flags) set(name, value string) {
	if f[name] = value; value == "" {
		delete(f, name)
	}
}

// On reports whether a switch is set.
func (f Flags) On(name string) bool {
	on, err := strconv.ParseBool(f[name])
	return on && err == nil
}

// Complete adds etcd's defaults of the data directory and the URLs, and makes paths absolute.
func (f Flags) Complete(workingDir string) {
	for name, usual := range map[string]string{
		"data-dir":           cmp.Or(f["name"], "default") + ".etcd",
		"listen-client-urls": "http://localhost:2379", "advertise-client-urls": "http://localhost:2379",
		"listen-peer-urls": "http://localhost:2380", "initial-advertise-peer-urls": "http://localhost:2380",
	} {
		f[name] = cmp.Or(f[name], usual)
	}
	if f["cert-file"] == "" && f.On("auto-tls") {
		f["cert-file"] = path.Join(f["data-dir"], "fixtures/client/cert.pem")
	}
	f.MapPaths(func(name string) string { return Absolute(workingDir, name) })
}

// Absolute returns a path as a process with a working directory understands it.
func Absolute(workingDir, name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join("/", workingDir, name)
}

// MapPaths replaces the names of files and directories.
func (f Flags) MapPaths(replace func(string) string) {
	for name, value := range f {
		if strings.HasSuffix(name, "-file") || strings.HasSuffix(name, "-dir") {
			f[name] = replace(value)
		}
	}
}
