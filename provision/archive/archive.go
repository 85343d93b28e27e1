// Package archive reads the continuous backup of a cluster on the workstation. The program
// musterd does the work: it knows the format.
package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/base/meter"
	"muster/provision/base/scratch"
	"muster/provision/hint"
)

// Place says where a continuous backup is.
type Place struct {
	URL         string
	Endpoint    string
	Credentials string // path of a file
	Identity    string // path of the age identity file that decrypts it
	CA          string // path of a file with certificates
	Region      string
	Addressing  string
}

// Span is a time for which a continuous backup has every state.
type Span report.Span

// State is what a snapshot from a continuous backup has.
type State struct {
	Cluster  string    `json:"cluster"`
	Time     time.Time `json:"time"` // of the last write
	Index    uint64    `json:"index"`
	Revision int64     `json:"revision"`
	History  string    `json:"history,omitempty"`
	// Earlier is a state some minutes before; zero if musterd does not tell one.
	Earlier Moment `json:"earlier,omitzero"`
	// Periodic reports a scheduled snapshot of an etcd, or one that the retention has left. Time is then that of the snapshot.
	Periodic bool `json:"periodic,omitempty"`
	// Decryption is zero unless the Reader has TryAll.
	Decryption Decryption `json:"decryption,omitzero"`
}

// Decryption says how much of a backup location an identity can decrypt.
type Decryption = report.Decryption

// Moment is the revision of a store at a time.
type Moment struct {
	Time     time.Time `json:"time"`
	Revision int64     `json:"revision"`
}

// Host is another machine that runs musterd.
type Host interface {
	// Run runs a command. Unless file is empty, the command gets the name of a temporary file as
	// its last argument, which is then copied to file on the workstation.
	Run(ctx context.Context, command []string, file string) (stdout, stderr string, err error)
}

// Reader runs musterd.
type Reader struct {
	Program string // path of a musterd for the machine that runs it
	Place   Place
	Host    Host // nil for this machine
	// TryAll makes SaveOf try the identity of the Place on every snapshot.
	TryAll bool
}

// List returns the times that can be restored, oldest first.
func (r Reader) List(ctx context.Context) (spans []Span, err error) {
	err = r.run(ctx, &spans, nil, "list", "")
	return spans, err
}

// Stored is a snapshot in a backup location.
type Stored = report.Stored

// Catalog is List with the snapshots of all spans. The last span can be Remains.
func (r Reader) Catalog(ctx context.Context) (spans []Span, stored []Stored, err error) {
	var listed []struct {
		Span
		Stored []Stored `json:"stored"`
	}
	err = r.run(ctx, &listed, []string{"--remains"}, "list", "")
	for _, l := range listed {
		spans, stored = append(spans, l.Span), append(stored, l.Stored...)
	}
	return spans, stored, err
}

// Expired counts the objects that a retention would delete now.
func (r Reader) Expired(ctx context.Context, keep time.Duration, daily, monthly int) (objects int, err error) {
	flags := []string{"--keep", keep.String(), "--keep-daily", fmt.Sprint(daily), "--keep-monthly", fmt.Sprint(monthly)}
	err = r.run(ctx, &objects, flags, "expired", "")
	return objects, err
}

// SaveOf saves the state at a time as a snapshot. A zero time is the newest state, and the zero span is any history.
func (r Reader) SaveOf(ctx context.Context, span Span, at time.Time, file string) (*State, error) {
	var flags []string
	if span.History != "" {
		flags = []string{"--history", span.History}
	}
	if !at.IsZero() {
		flags = append(flags, "--at", at.Format(time.RFC3339Nano))
	}
	if r.TryAll && r.Place.Identity != "" {
		flags = append(flags, "--try-all")
	}
	state := &State{}
	if err := r.run(ctx, state, flags, "save", file); err != nil {
		return state, err
	}
	state.History = cmp.Or(state.History, state.Cluster)
	return state, nil
}

// ErrPlatform is returned on a workstation that cannot run musterd.
var ErrPlatform = hint.Add(errors.New("a continuous backup can be read only on Linux and macOS"),
	"run muster on a Linux machine, or run musterd archive on a host of the cluster")

func (r Reader) run(ctx context.Context, result any, flags []string, command, file string) error {
	args := append([]string{r.Program, "archive"}, flags...)
	for name, value := range map[string]string{
		"--endpoint": r.Place.Endpoint, "--credentials": r.Place.Credentials, "--identity": r.Place.Identity,
		"--ca": r.Place.CA, "--region": r.Place.Region, "--addressing": r.Place.Addressing,
	} {
		if value != "" {
			args = append(args, name, value)
		}
	}
	host := r.Host
	if host == nil {
		host = workstation{}
	}
	stdout, stderr, err := host.Run(ctx, append(args, command, r.Place.URL), file)
	if err != nil {
		cause, fix, _ := strings.Cut(strings.TrimSpace(meter.Without(stderr)), "\nhint: ")
		if cause = strings.TrimPrefix(cause, "error: "); cause == "" {
			return fmt.Errorf("read the continuous backup: %w", err)
		}
		return hint.Add(errors.New(cause), fix)
	}
	if err := json.Unmarshal([]byte(stdout), result); err != nil {
		return fmt.Errorf("read the continuous backup: %w", err)
	}
	return nil
}

// workstation implements Host for this machine.
type workstation struct{}

func (workstation) Run(ctx context.Context, command []string, file string) (string, string, error) {
	if file != "" {
		command = append(command, file)
	}
	musterd := exec.CommandContext(ctx, command[0], command[1:]...)
	var stdout, stderr bytes.Buffer
	log := &meter.Log{Begin: func(what string) func(done, total int64) { return meter.Begin(ctx, what) }}
	musterd.Stdout, musterd.Stderr = &stdout, io.MultiWriter(&stderr, log)
	musterd.Env = append(musterd.Environ(), report.ProgressVariable+"=1")
	err := scratch.Run(musterd)
	return stdout.String(), stderr.String(), err
}
