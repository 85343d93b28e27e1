package datasource

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"muster/kvserver/report"
	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/templates/shellword"
)

// probeResult is the answer of musterd.
type probeResult report.Probe

const (
	// probeLimit is longer than musterd waits for the store.
	probeLimit = time.Minute
	// completeLimit counts from the last progress.
	completeLimit = 30 * time.Minute
	// electionRounds is how often the members are asked while none of them leads.
	electionRounds = 30
)

// errNoProbe is returned for a member without a continuous backup, or whose client port serves only gRPC.
var errNoProbe = errors.New("this member cannot test the location of the continuous backup")

// VerifyBackup has every member write, read and list an object in the store, and waits until the leader
// has completed the backup.
func VerifyBackup(ctx context.Context, s *Run) error {
	var done atomic.Bool
	for range electionRounds {
		err := s.On(s.Hosts, func(h *engine.Host) error {
			result, err := askMember(ctx, s, h, "?complete")
			switch {
			case errors.Is(err, errNoProbe):
				h.Warn(err.Error() + "; check the backup with muster status")
				done.Store(true)
			case err != nil:
				return engine.Local(fmt.Errorf("%s: the member runs, but the continuous backup in %s cannot be tested: %w", h.Name, s.Cluster.Backup.To, err))
			case result.Error != "":
				return engine.Local(fmt.Errorf("%s: the member runs, but %w", h.Name, result.ofMember(s, h)))
			case result.Complete:
				result.warn(h)
				done.Store(true)
			}
			return nil
		})
		if err != nil || done.Load() {
			return err
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return hint.Add(errors.New("no leader has written the continuous backup"), "run muster status")
}

func (r probeResult) failure(s *Run) error {
	if s.Cluster.SendsSnapshots() {
		return hint.Add(fmt.Errorf("no snapshot can be sent to %s: %s", s.Cluster.Backup.To, r.Error), r.Hint)
	}
	return hint.Add(fmt.Errorf("the continuous backup in %s does not work: %s", s.Cluster.Backup.To, r.Error), r.Hint)
}

// ofMember is failure with the fix for a directory of another user.
func (r probeResult) ofMember(s *Run, h *engine.Host) error {
	if dir, user := s.Cluster.Backup.To, h.Want.Account.User; path.IsAbs(dir) && strings.Contains(r.Error, "permission denied") {
		r.Hint = fmt.Sprintf("give the user %s the same ID on every host, let it write to %s, and run muster apply; if only this cluster uses that directory: %s",
			user, dir, shellword.Join("muster", "exec", h.Name, "--", "chown", "-RH", user, dir))
	}
	return r.failure(s)
}

func (r probeResult) warn(h *engine.Host) {
	if r.Warning != "" {
		h.Warn(fmt.Sprintf("old objects in the backup location will not be deleted (%s); "+
			"allow the keys to delete, or give the bucket an expiry rule", r.Warning))
	}
}

// askMember has the member itself test the store: with its user, its sandbox or its pod.
func askMember(ctx context.Context, s *Run, h *engine.Host, query string) (result probeResult, err error) {
	config, err := etcdclient.TLS(s.Members.CA, s.Members.Client)
	if err != nil {
		return result, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(completeLimit, func() { cancel(fmt.Errorf("no progress for %v", completeLimit)) })
	defer stalled.Stop()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, h.Serving.ClientURL+"/backup/probe"+query, nil)
	if err != nil {
		return result, err
	}
	transport := &http.Transport{
		DialContext: connpool.Through(h.Remote).DialContext, TLSClientConfig: config, TLSHandshakeTimeout: patience, DisableKeepAlives: true,
	}
	response, err := transport.RoundTrip(request)
	if err != nil && ctx.Err() == nil && h.Server.Flags["listen-client-http-urls"] != "" { // the client port serves only gRPC
		return result, errNoProbe
	}
	if err != nil {
		return result, err
	}
	defer response.Body.Close() //nolint:errcheck // it was only read
	if response.StatusCode != http.StatusOK {
		return result, fmt.Errorf("%w (%s)", errNoProbe, response.Status)
	}
	body := &engine.Counted{Reader: response.Body, Tell: func(int64, int64) { stalled.Reset(completeLimit) }}
	err = json.NewDecoder(io.LimitReader(body, 1<<20)).Decode(&result)
	return result, err
}

// ProbeBackup returns why a host whose facts are known cannot use the store. It tests the settings of
// the inventory, which may not be installed yet, and those of a running member.
func ProbeBackup(ctx context.Context, s *Run, tools *Reader, h *engine.Host) error {
	inBucket := strings.HasPrefix(s.Cluster.Backup.To, "s3://")
	// A test of a directory as root would prove nothing.
	testsInventory := inBucket && s.Cluster.Backup.MissingKeys() == nil
	if testsInventory {
		if err := probeInventory(ctx, s, tools, h); err != nil {
			return err
		}
	}
	if h.Facts.Unit.Active != "active" || s.Cluster.SendsSnapshots() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	if result, err := askMember(ctx, s, h, ""); err == nil && result.Error != "" { // other checks report a member that does not answer
		if testsInventory {
			result.Hint = "the settings of the inventory work, so run muster apply; if that changes nothing, " + cmp.Or(result.Hint, "read muster logs")
		}
		return result.ofMember(s, h)
	}
	return nil
}

// probeScript saves the keys, which end at an empty line, as $1 and the rest of its input as $2,
// for the time of a command.
const probeScript = `umask 077
keys=$1 roots=$2
shift 2
trap 'rm -f -- "$keys" "$roots"' EXIT
while IFS= read -r line && [ -n "$line" ]; do printf '%s\n' "$line"; done >"$keys"
cat >"$roots"
"$@"`

// withStore returns a command for musterd archive with the settings of the inventory, which may not be installed.
func withStore(b *inventory.Backup, label string, program []string, args ...string) remote.Command {
	file := "/run/muster-probe-" + rand.Text()
	flags := []string{"--endpoint=" + b.Endpoint, "--region=" + b.Region, "--addressing=" + b.Addressing, "--proxy=" + b.Proxy}
	if b.Credentials != "" {
		flags = append(flags, "--credentials", file+".keys")
	}
	if b.CA != "" {
		flags = append(flags, "--ca", file+".pem")
	}
	return remote.Command{
		Label: label, Script: probeScript, Args: slices.Concat([]string{file + ".keys", file + ".pem"}, program, flags, args),
		Stdin: strings.NewReader(string(b.Keys()) + "\n" + string(b.Roots())),
	}
}

func probeInventory(ctx context.Context, s *Run, tools *Reader, h *engine.Host) error {
	program, err := tools.Program(ctx, s, h)
	if err != nil {
		return fmt.Errorf("the location of the continuous backup cannot be tested: %w", err)
	}
	return probeWith(ctx, s, h, program)
}

func probeWith(ctx context.Context, s *Run, h *engine.Host, program string) error {
	_, err := h.Remote.Run(ctx, withStore(s.Cluster.Backup, "test the location of the continuous backup", []string{program, "archive"},
		"probe", s.Cluster.Backup.To))
	var failed *remote.CommandError
	if errors.As(err, &failed) && strings.HasPrefix(failed.Stderr, "error: ") {
		cause, fix, _ := strings.Cut(strings.TrimSpace(strings.TrimPrefix(failed.Stderr, "error: ")), "\nhint: ")
		return probeResult{Error: cause, Hint: fix}.failure(s)
	}
	return err
}
