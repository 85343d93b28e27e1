package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/coreos/go-systemd/v22/daemon"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"muster/kvserver/archive"
	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/report"
)

// sendCommand is the command of musterd-backup-send.service on the hosts of an etcd.
const sendCommand = "send"

const sendHelp = `usage: musterd send [flags] DIR URL

send copies the newest snapshot that musterctl backup has saved in DIR to the backup
location at URL, unless another host has just sent one, and deletes old snapshots there.
It leaves the result in DIR, for muster status. The scheduled snapshots of an etcd use it.
After a failed upload it sends the same snapshot again only after a back-off of up to an hour.

  --cluster NAME      name of the cluster
  --host NAME         name of this host, whose snapshots it sends
  --token TOKEN       its --initial-cluster-token
  --record FILE       cluster.json of the host
  --member URL        client URL of the member, with --cacert, --cert and --key
  --keep DURATION     retention; the newest three snapshots always stay
  --keep-daily N      also keep the last snapshot of so many earlier days, in UTC
  --keep-monthly N    and of so many months
  --window DURATION   one snapshot suffices for this time
  --look              send nothing: list the location, and print the result as JSON
  --as-owner-of PATH  write to a directory as the user that owns PATH

The flags for a bucket are those of musterd archive.
`

type sendOptions struct {
	archive.Sender
	dir, host, record, member, ownerOf string
	tls                                transport.TLSInfo
	clusterID                          string // of the member
}

var errOtherHistory = errors.New("the newest snapshot of this host is of an earlier timeline, so nothing is sent")

func runSend(ctx context.Context, args []string, stdout io.Writer) error {
	var o sendOptions
	flags := flag.NewFlagSet(sendCommand, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	addPlaceFlags(flags, &o.Place)
	for name, value := range map[string]*string{
		"cluster": &o.Name, "host": &o.host, "token": &o.Token, "record": &o.record, "member": &o.member, "as-owner-of": &o.ownerOf,
		"cacert": &o.tls.TrustedCAFile, "cert": &o.tls.CertFile, "key": &o.tls.KeyFile,
	} {
		flags.StringVar(value, name, "", "")
	}
	flags.DurationVar(&o.Keep, "keep", 0, "")
	flags.IntVar(&o.KeepDaily, "keep-daily", 0, "")
	flags.IntVar(&o.KeepMonthly, "keep-monthly", 0, "")
	flags.DurationVar(&o.Window, "window", 0, "")
	looks := flags.Bool("look", false, "")
	err := flags.Parse(args)
	if errors.Is(err, flag.ErrHelp) {
		_, err := io.WriteString(stdout, sendHelp)
		return err
	}
	if err == nil && (flags.NArg() != 2 || o.Name == "" || o.member == "" || o.Keep <= 0) {
		err = errors.New("send needs --cluster, --member, --keep, a directory and a URL")
	}
	if err != nil {
		return usageError{hint.Add(err, "run musterd send --help")}
	}
	o.dir, o.Place.URL = flags.Arg(0), flags.Arg(1)
	file := filepath.Join(o.dir, report.SentFile(o.Name, o.host))
	var last report.Sent
	err = readJSON(file, &last)
	if errors.Is(err, fs.ErrNotExist) { // the last upload was by 0.10.0
		err = readJSON(filepath.Join(o.dir, report.SentFile(o.Name, "")), &last)
	}
	if err != nil || last.To != o.Place.URL || last.Endpoint != o.Place.Endpoint {
		last = report.Sent{}
	}
	if *looks {
		return o.look(ctx, last, stdout)
	}
	for { // systemd starts no second run for a snapshot that is saved during this one
		last, err = o.sendAndRecord(ctx, file, last, stdout)
		if errors.Is(err, errOtherHistory) {
			_, err = fmt.Fprintln(stdout, err)
			return err
		}
		if err != nil {
			return err
		}
		if next, _, err := o.newest(); err != nil || next.Time.Equal(last.Tried) {
			return err
		}
	}
}

// lookLimit keeps muster status quick while the location is down.
const lookLimit = 8 * time.Second

func (o sendOptions) look(ctx context.Context, last report.Sent, stdout io.Writer) error {
	if o.ownerOf != "" {
		if _, err := actAsOwner(o.ownerOf); err != nil {
			return err
		}
	}
	if last.ClusterID != "" {
		ctx, cancel := context.WithTimeout(ctx, lookLimit)
		defer cancel()
		last = o.Look(ctx, last)
	}
	return json.NewEncoder(stdout).Encode(last)
}

func (o sendOptions) sendAndRecord(ctx context.Context, file string, last report.Sent, stdout io.Writer) (report.Sent, error) {
	result, err := o.send(ctx, last)
	if errors.Is(err, errOtherHistory) {
		return last, err
	}
	if err != nil {
		result = last
		result.At, result.Error, result.Hint = time.Now().UTC(), err.Error(), hint.Of(err)
		result.Tried = result.At
	}
	result.To, result.Endpoint = o.Place.URL, o.Place.Endpoint
	line, _ := json.Marshal(result) // it has only texts, times and numbers
	if err := disk.WriteFile(vfs.Default, file, append(line, '\n')); err != nil {
		return result, fmt.Errorf("record the result: %w", err)
	}
	if o.host != "" {
		_ = os.Remove(filepath.Join(o.dir, report.SentFile(o.Name, ""))) // of 0.10.0; muster prefers the new file
	}
	switch {
	case result.Error != "" && time.Now().Before(result.RetryAt):
		next := result.RetryAt.Format(time.RFC3339)
		cause := fmt.Errorf("send the snapshot to %s (next attempt after %s): %s", result.To, next, result.Error)
		return result, hint.Add(cause, "%s", result.Hint)
	case result.Error != "":
		return result, hint.Add(fmt.Errorf("send the snapshot to %s: %s", result.To, result.Error), "%s", result.Hint)
	case result.Own != "":
		_, err = fmt.Fprintf(stdout, "sent %s to %s\n", result.Own, result.To)
	default:
		_, err = fmt.Fprintf(stdout, "another host has sent its snapshot of %s to %s\n", result.Newest.Format(time.RFC3339), result.To)
	}
	return result, err
}

// send returns an error if it has not come to ask the location.
func (o sendOptions) send(ctx context.Context, last report.Sent) (result report.Sent, err error) {
	snapshot, file, err := o.newest()
	if err != nil {
		return result, err
	}
	content, err := os.Open(file)
	if err != nil {
		return result, err
	}
	defer content.Close()
	info, err := content.Stat()
	if err != nil {
		return result, err
	}
	snapshot.Content, snapshot.Size, snapshot.Encrypted = content, info.Size(), strings.HasSuffix(file, ".age")
	client, err := o.connect(ctx)
	if err != nil {
		return result, fmt.Errorf("ask the member at %s: %w", o.member, err)
	}
	defer client.Close() //nolint:errcheck // it was only read
	// A restore can come between two attempts. The snapshot would then be described as one of the new cluster.
	if revision, err := o.Revision(ctx); err == nil && (o.clusterID != snapshot.ClusterID || revision < snapshot.Revision) {
		return result, errOtherHistory
	}
	var record struct{ Replaces string }
	if err := readJSON(o.record, &record); err != nil && o.record != "" {
		return result, err
	}
	o.Replaces, o.Progress = strings.Fields(strings.ReplaceAll(record.Replaces, ",", " ")), extendTimeout()
	if o.ownerOf != "" {
		back, err := actAsOwner(o.ownerOf)
		if err != nil {
			return result, err
		}
		defer func() { err = errors.Join(err, back()) }()
	}
	return o.Send(ctx, snapshot, last), nil
}

// newest finds the snapshot that musterctl backup has saved last on this host. Other hosts may share the directory.
func (o sendOptions) newest() (snapshot archive.Scheduled, file string, err error) {
	manifests, _ := filepath.Glob(filepath.Join(o.dir, o.Name+"-????????T??????Z-r*.json")) // the pattern is valid
	var written time.Time
	for _, name := range manifests {
		info, err := os.Stat(name)
		if err != nil || info.ModTime().Before(written) || time.Until(info.ModTime()) > time.Minute { // of a clock that was wrong
			continue
		}
		var manifest struct {
			archive.Scheduled
			Member string
		}
		if readJSON(name, &manifest) == nil && (o.host == "" || manifest.Member == o.host) {
			snapshot, file, written = manifest.Scheduled, strings.TrimSuffix(name, ".json"), info.ModTime()
		}
	}
	if file == "" {
		return snapshot, "", fmt.Errorf("%s has no snapshot that this host has saved of cluster %s", o.dir, o.Name)
	}
	return snapshot, file, nil
}

const askLimit = 30 * time.Second

// connect sets what the sender needs of the member.
func (o *sendOptions) connect(ctx context.Context) (*clientv3.Client, error) {
	config, err := o.tls.ClientConfig()
	if err != nil {
		return nil, err
	}
	if o.tls.CertFile != "" { // the library would read it at each handshake, when this process may not be root
		pair, err := tls.LoadX509KeyPair(o.tls.CertFile, o.tls.KeyFile)
		if err != nil {
			return nil, err
		}
		config.GetClientCertificate, config.Certificates = nil, []tls.Certificate{pair}
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{o.member}, TLS: config, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	asking, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	list, err := client.MemberList(asking)
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	o.clusterID = fmt.Sprintf("%x", list.Header.ClusterId)
	for _, m := range list.Members {
		if !m.IsLearner && len(m.ClientURLs) > 0 {
			o.Endpoints = append(o.Endpoints, m.ClientURLs[0])
		}
	}
	o.Revision = func(ctx context.Context) (int64, error) {
		ctx, cancel := context.WithTimeout(ctx, askLimit)
		defer cancel()
		answer, err := client.Get(ctx, "\x00", clientv3.WithCountOnly())
		if err != nil {
			return 0, err
		}
		return answer.Header.Revision, nil
	}
	return client, nil
}

// actAsOwner takes the user of the member, who also writes a continuous backup. A file server gives root no rights.
func actAsOwner(path string) (back func() error, err error) {
	var owned syscall.Stat_t
	if err := syscall.Stat(path, &owned); err != nil {
		return nil, fmt.Errorf("read the owner of %s: %w", path, err)
	}
	self, group := os.Geteuid(), os.Getegid()
	if int(owned.Uid) == self {
		return func() error { return nil }, nil
	}
	if err := errors.Join(syscall.Setgroups(groupsOf(owned.Uid)), syscall.Setegid(int(owned.Gid)),
		syscall.Seteuid(int(owned.Uid))); err != nil {
		return nil, fmt.Errorf("become the owner of %s: %w", path, err)
	}
	return func() error { return errors.Join(syscall.Seteuid(self), syscall.Setegid(group)) }, nil
}

// groupsOf returns the groups through which a user may write. An owner without an account has none.
func groupsOf(id uint32) (groups []int) {
	owner, err := user.LookupId(fmt.Sprint(id))
	if err != nil {
		return nil
	}
	ids, _ := owner.GroupIds() // without them the location refuses, and says so
	for _, text := range ids {
		if group, err := strconv.Atoi(text); err == nil {
			groups = append(groups, group)
		}
	}
	return groups
}

// extendTimeout returns a function that lets systemd count the timeout of the unit from the last call.
func extendTimeout() func() {
	var told time.Time
	return func() {
		if time.Since(told) > time.Minute {
			told = time.Now()
			_, _ = daemon.SdNotify(false, fmt.Sprint("EXTEND_TIMEOUT_USEC=", time.Hour.Microseconds())) // the fixed timeout remains
		}
	}
}

func readJSON(file string, value any) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, value); err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	return nil
}
