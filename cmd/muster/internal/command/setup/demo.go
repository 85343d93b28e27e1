package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/etcdclient"
	"muster/provision/inventory"
	"muster/provision/simulated"
	"muster/templates/shellword"
)

// demoOptions has the flags of muster demo, and what it works with.
type demoOptions struct {
	io        *terminal.Streams
	errors    *errortext.Printer
	inventory *inventories.Loader
	runner    *operation.Runner

	once      bool
	count     int
	binaryDir string
}

// NewDemoCommand returns the command muster demo.
func NewDemoCommand(factory *cli.Factory) *cobra.Command {
	o := &demoOptions{io: factory.IO, errors: factory.Errors, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "demo",
		Short:   "try muster with a complete cluster on this machine",
		Example: "  muster demo --once",
		Long: `demo installs a cluster on simulated hosts with the steps of muster apply, and
writes and reads a key. It needs no root, and removes all its files when you
press Ctrl-C.`,
		Args: cli.NoArguments,
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	cmd.Flags().BoolVar(&o.once, "once", false, "exit after the demonstration instead of waiting for Ctrl-C")
	cmd.Flags().IntVar(&o.count, "hosts", 3, "number of hosts to start")
	cmd.Flags().StringVar(&o.binaryDir, "binary-dir", "",
		"install musterd and musterctl from this directory (default: those that belong to this muster)")
	return cmd
}

func (o *demoOptions) run(ctx context.Context) (err error) {
	if o.io.Format == output.JSON {
		return usage.Error(
			errors.New("demo has no JSON output"),
			"omit --output json; muster apply and muster status support it")
	}
	if o.count < 1 {
		return usage.Error(fmt.Errorf("invalid --hosts %d", o.count), "use a number of hosts, 1 or more")
	}
	if runtime.GOOS != "linux" {
		return usage.Error(
			fmt.Errorf("demo needs Linux, but this machine runs %s", runtime.GOOS),
			"run it on a Linux machine; muster apply also works from this one")
	}
	dir, err := os.MkdirTemp("", "muster-demo-")
	if err != nil {
		return fmt.Errorf("create a directory for the demo: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	hosts, err := simulated.StartCluster(simulated.ClusterOptions{Dir: dir, Hosts: o.count, Name: "demo", Lenient: true, Log: o.runner.Log})
	if err != nil {
		return fmt.Errorf("start the simulated hosts: %w", err)
	}
	defer func() { err = errors.Join(err, hosts.Close()) }()

	o.say("%s running: SSH servers in this process, each with its own files and units.\n",
		english.Plural(len(hosts.Hosts), "simulated host is", "simulated hosts are"))
	cluster, err := o.install(ctx, hosts)
	if err != nil {
		return err
	}
	if err := o.writeAndRead(ctx, cluster); err != nil {
		return err
	}
	o.explain(hosts.Inventory, cluster)
	if !o.once {
		o.say("Ctrl-C stops the cluster and removes %s.", dir)
		<-ctx.Done()
		o.say("")
	}
	o.say("stopped; all files of the demo are removed.")
	return nil
}

// say prints one line. It ignores write errors.
func (o *demoOptions) say(format string, args ...any) { fmt.Fprintf(o.io.Out, format+"\n", args...) }

// install does what muster apply does.
func (o *demoOptions) install(ctx context.Context, hosts *simulated.Cluster) (*inventory.Cluster, error) {
	o.inventory.Files = []string{hosts.Inventory}
	cluster, err := o.inventory.Load()
	if err != nil {
		return nil, err
	}
	o.say("$ muster apply -f %s", shellword.Quote(hosts.Inventory))
	r := stepLines(o.io.Err)
	if o.io.Live() {
		r = o.runner.Progress.Start(inventories.HostNames(cluster))
	}
	opts := o.runner.Options(ctx, operation.Flags{BinaryDir: o.binaryDir}, r)
	// Ignore the operator's own ssh configuration and agent.
	opts.SSH.SSHDir, opts.SSH.ConfigFiles, opts.SSH.AgentSocket = filepath.Dir(hosts.Inventory), []string{}, "none"
	report, err := provision.Apply(ctx, cluster, opts)
	r.Stop(err == nil)
	if err != nil {
		return nil, o.errors.Explain(err)
	}
	o.say("cluster %s is verified: %s in %v\n", cluster.Name, textfmt.Count(report.Changes, "change"),
		report.Elapsed.Round(10*time.Millisecond))
	view.PrintMembers(o.io.Out, report.Status)
	o.say("")
	return cluster, nil
}

// stepLines reports warnings, failures, and one line for each step that changes something or waits.
func stepLines(w io.Writer) progress.Reporter {
	plain := progress.Plain(w)
	var seen sync.Map
	return progress.Func(func(e provision.Event) {
		if progress.IsTrouble(e) {
			plain.Report(e)
		} else if e.Kind == provision.EventChanged || e.Kind == provision.EventStarted && e.Display().Waits {
			if _, again := seen.LoadOrStore(e.Step, true); !again {
				plain.Report(provision.Event{Kind: provision.EventNote, Text: e.Display().Activity})
			}
		}
	})
}

// A value that is written through one member and read through another.
const (
	demoKey   = "greeting"
	demoValue = "hello from muster"
	demoLimit = 10 * time.Second
)

func (o *demoOptions) writeAndRead(ctx context.Context, cluster *inventory.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, demoLimit)
	defer cancel()
	ca, pair, err := pki.OpenClient(cluster.PKI.Dir)
	if err != nil {
		return err
	}
	config, err := etcdclient.TLS(ca, pair)
	if err != nil {
		return err
	}
	first, last := cluster.Hosts[0], cluster.Hosts[len(cluster.Hosts)-1]
	var dialer net.Dialer
	writer, err := etcdclient.Connect("", first.ClientURL(), config, dialer.DialContext)
	if err != nil {
		return err
	}
	defer writer.Close() //nolint:errcheck // the answers are in
	list, err := writer.MemberList(ctx)
	if err != nil {
		return fmt.Errorf("list the members through %s: %w", first.Name, err)
	}
	started := 0
	for _, m := range list.Members {
		if m.Name != "" { // as in etcd, a member has no name until it has started
			started++
		}
	}
	o.say("%d of %d members started", started, len(list.Members))
	put, err := writer.Put(ctx, demoKey, demoValue)
	if err != nil {
		return fmt.Errorf("put %s through %s: %w", demoKey, first.Name, err)
	}
	reader, err := etcdclient.Connect("", last.ClientURL(), config, dialer.DialContext)
	if err != nil {
		return err
	}
	defer reader.Close() //nolint:errcheck // the answers are in
	got, err := reader.Get(ctx, demoKey)
	if err != nil {
		return fmt.Errorf("get %s through %s: %w", demoKey, last.Name, err)
	}
	if len(got.Kvs) != 1 || string(got.Kvs[0].Value) != demoValue {
		return fmt.Errorf("%s does not return the value that %s acknowledged: %v", last.Name, first.Name, got.Kvs)
	}
	o.say("put %s %q through %s, over mutual TLS: revision %d", demoKey, demoValue, first.Name, put.Header.Revision)
	o.say("get %s through %s: %q\n", demoKey, last.Name, got.Kvs[0].Value)
	return nil
}

// explain prints how to use the cluster.
func (o *demoOptions) explain(file string, cluster *inventory.Cluster) {
	endpoints := make([]string, len(cluster.Hosts))
	for i, h := range cluster.Hosts {
		endpoints[i] = h.ClientURL()
	}
	condition := ""
	if o.once {
		condition = "without --once, the cluster keeps running: "
	}
	o.say("%suse it from another terminal with etcdctl, or with musterctl, which is the same:", condition)
	o.say("  export ETCDCTL_ENDPOINTS=%s", strings.Join(endpoints, ","))
	o.say("  export ETCDCTL_CACERT=%s", shellword.Quote(filepath.Join(cluster.PKI.Dir, "ca.crt")))
	o.say("  export ETCDCTL_CERT=%s", shellword.Quote(filepath.Join(cluster.PKI.Dir, "healthcheck-client.crt")))
	o.say("  export ETCDCTL_KEY=%s", shellword.Quote(filepath.Join(cluster.PKI.Dir, "healthcheck-client.key")))
	o.say("  %s member list -w table", paste.Invocation("musterctl"))
	o.say("  %s get %s", paste.Invocation("musterctl"), demoKey)
	o.say("  %s status -f %s\n", paste.Invocation("muster"), shellword.Quote(file))
}
