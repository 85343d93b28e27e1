package simulation

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver"
	"muster/kvserver/internal/base/platform"
	"muster/kvserver/sockets"
	"muster/kvserver/test/chaos/cluster"
	"muster/kvserver/test/chaos/disk"
)

// Launch implements cluster.Simulator.
func (w *World) Launch(arguments []string, on *disk.Disk, log io.WriteCloser, exited chan<- struct{}) (cluster.Process, error) {
	config, err := w.configure(arguments)
	if err != nil {
		return nil, err
	}
	p := newProcess(config.Name)
	for _, url := range slices.Concat(config.ListenClientURLs, config.ListenPeerURLs) {
		listener, err := w.listen(p, sockets.Address(url))
		if err != nil {
			return nil, err
		}
		config.Inherited = append(config.Inherited, listener)
	}
	own := files{vfs.Default, p, on}
	config.Logger = slog.New(slog.NewTextHandler(output{p, log}, nil))
	config.Platform = &platform.Platform{
		Dial: w.dialer(p), RoleEndpoint: "http://" + bucketAddress, Files: own, Slowdown: w.options.Slowdown,
		WrapLog: func(actual platform.LogFiles) platform.LogFiles { return logFiles{actual, own} },
	}
	go p.run(config, output{p, log})
	go func() {
		p.reap()
		_ = log.Close()
		close(exited)
	}()
	return p, nil
}

// run is the main function of musterd.
func (p *process) run(config kvserver.Config, stderr io.Writer) {
	defer p.kill()
	server, err := kvserver.StartContext(p.terminated, config)
	if err == nil {
		go func() { // Close may halt at a file before it ends the timers of the replica
			<-p.killed.Done()
			_ = server.Replica().Close()
		}()
		if err = server.Wait(p.terminated); err == nil {
			err = server.Close()
		} else {
			defer func() { p.kill(); _ = server.Close() }()
		}
	}
	if err != nil {
		fmt.Fprintln(stderr, "error:", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
}

// configure reads the flags that package cluster passes, and adds the settings of muster's unit.
func (w *World) configure(arguments []string) (kvserver.Config, error) {
	c := kvserver.Default()
	c.AutoDisarmNoSpace, c.HandOverWhenSlow, c.RedirectWhenSlow, c.LimitGrowth = true, true, true, true
	c.ElectionTimeout *= time.Duration(w.options.Slowdown)
	c.Archive.Place, c.Archive.Every = bucketPlace(), cmp.Or(w.options.BackupEvery, c.Archive.Every)
	if w.authority != nil {
		c.ClientTLS, c.PeerTLS = w.authority.files, w.authority.files
	}
	flags := flag.NewFlagSet("musterd", flag.ContinueOnError)
	for name, field := range map[string]*string{
		"name": &c.Name, "data-dir": &c.DataDir, "auth-token": &c.AuthToken,
		"initial-cluster": &c.InitialCluster, "initial-cluster-state": &c.InitialClusterState, "initial-cluster-token": &c.InitialClusterToken,
		"listen-client-urls": &c.ListenClientURLs[0], "advertise-client-urls": &c.AdvertiseClientURLs[0],
		"listen-peer-urls": &c.ListenPeerURLs[0], "initial-advertise-peer-urls": &c.InitialAdvertisePeerURLs[0],
	} {
		flags.StringVar(field, name, *field, "")
	}
	flags.Uint64Var(&c.SnapshotCount, "snapshot-count", c.SnapshotCount, "")
	flags.Uint64Var(&c.SnapshotCatchUpEntries, "snapshot-catchup-entries", c.SnapshotCatchUpEntries, "")
	flags.DurationVar(&c.CompactHashCheckTime, "compact-hash-check-time", c.CompactHashCheckTime, "")
	flags.IntVar(&c.BcryptCost, "bcrypt-cost", c.BcryptCost, "")
	flags.BoolVar(&c.CompressRaftLog, "compress-raft-log", false, "")
	err := flags.Parse(arguments)
	return c, err
}
