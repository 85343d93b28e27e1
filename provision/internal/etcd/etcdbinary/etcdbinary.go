// Package etcdbinary asks an etcd on a host for its version, and whether it accepts some flags. It starts no member.
package etcdbinary

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-semver/semver"

	"muster/provision/remote"
)

// HealthPath stands in for /readyz, which a full quota does not fail either.
const HealthPath = "/health?exclude=NOSPACE"

// HasReadyz reports whether a version has the routes /readyz and /livez.
func HasReadyz(v semver.Version) bool {
	firstPatch := map[int64]int64{4: 29, 5: 11}
	return v.Patch >= firstPatch[v.Minor]
}

// Program is a server on a host.
type Program struct {
	Host *remote.Host
	Path string
}

const limit = 30 * time.Second

// Upload copies a program into a directory, or into its closest parent that exists. Call Remove afterwards.
func Upload(ctx context.Context, host *remote.Host, dir string, content *remote.Payload) (Program, error) {
	result, err := host.Run(ctx, remote.Command{
		Label: "look at " + dir, Script: `dir=$1; until [ -d "$dir/" ]; do dir=${dir%/*}; done; printf %s "$dir"`, Args: []string{dir},
	})
	if err != nil {
		return Program{}, err
	}
	p := Program{host, result.Stdout + "/.muster-trial-" + rand.Text()}
	return p, host.Upload(ctx, remote.File{Path: p.Path, Mode: 0o700, Owner: "root", Group: "root"}, content, nil)
}

// Remove also works after the operator has interrupted.
func (p Program) Remove(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	_, err := p.Host.Run(ctx, remote.Command{Label: "remove " + p.Path, Script: `rm -f -- "$1"`, Args: []string{p.Path}})
	return err
}

func (p Program) run(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, p.Host.Limit(limit))
	defer cancel()
	result, err := p.Host.Run(ctx, remote.Command{Label: "try the server", Script: `"$@" 2>&1 || true`, Args: append([]string{p.Path}, args...)})
	return result.Stdout, err
}

// Refusal is the line with which a program has ended.
type Refusal string

func (r Refusal) Error() string { return string(r) }

var (
	versionLine  = regexp.MustCompile(`etcd Version: (\S+)`)
	invalidFlags = regexp.MustCompile(`verify(ing)? flags|^flag provided but not defined|^invalid (boolean )?value`)
)

// Version returns that of an etcd, or nil for musterd. The error is a Refusal if the program does not run, or lacks a flag.
func (p Program) Version(ctx context.Context, flags []string) (*semver.Version, error) {
	output, err := p.run(ctx, append([]string{"--version"}, flags...)...)
	if err != nil || strings.Contains(output, "musterd Version:") {
		return nil, err
	}
	match := versionLine.FindStringSubmatch(output)
	if match == nil {
		first, _, _ := strings.Cut(strings.TrimSpace(output), "\n")
		return nil, Refusal(cmp.Or(first, "it does not print its version"))
	}
	return semver.NewVersion(match[1])
}

// Try is Version that also has etcd check the values of all its flags.
func (p Program) Try(ctx context.Context, flags []string) (*semver.Version, error) {
	version, err := p.Version(ctx, flags)
	// A file of settings would override the flags that keep etcd from starting.
	hasFile := slices.ContainsFunc(flags, func(flag string) bool { return strings.HasPrefix(flag, "--config-file") })
	if version == nil || hasFile {
		return version, err
	}
	// etcd checks the values next. It then ends at a data directory that is a file, before it listens.
	harmless := []string{"--data-dir=/dev/null", "--log-outputs=stderr"}
	if version.Minor > 4 {
		harmless = append(harmless, "--enable-log-rotation=false")
	}
	output, err := p.run(ctx, slices.Concat(flags, harmless)...)
	for line := range strings.Lines(output) {
		if invalidFlags.MatchString(line) {
			return version, Refusal(errorIn(line))
		}
	}
	return version, err
}

func errorIn(line string) string {
	var entry struct{ Error string }
	if json.Unmarshal([]byte(line), &entry) == nil && entry.Error != "" {
		return entry.Error
	}
	return strings.TrimSpace(line)
}
