package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/top"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
)

// topFlags are the flags of top.
type topFlags struct {
	backup       backups.Source
	hosts        []string
	identityFile string
	direct       top.Endpoints
	prefix       string
	etcdPrefix   string
	limit        int
	watch        bool
	interval     time.Duration
}

// topRows is the default of --limit.
const topRows = 10

// topOptions has the flags of muster top, and what it works with.
type topOptions struct {
	io        *terminal.Streams
	errors    *errortext.Printer
	inventory *inventories.Loader
	runner    *operation.Runner

	flags topFlags
}

// NewTopCommand returns the command muster top.
func NewTopCommand(factory *cli.Factory) *cobra.Command {
	o := &topOptions{io: factory.IO, errors: factory.Errors, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:   "top [FILE|LOCATION]",
		Short: "show what fills the database, and what is written most",
		Long: `top shows keys, bytes and writes per second by resource, namespace or prefix,
and the time until the quota is full. It changes nothing and never prints
values.

It reads the cluster of the inventory, a snapshot, the continuous backup (--at),
or any etcd (--host, --endpoints). etcd cannot list the sizes of its keys, so
top copies a temporary snapshot from etcd to TMPDIR.`,
		Example: `  muster top
  muster top --watch
  muster top --prefix /registry/events/
  muster top --at "10m ago"
  muster top snapshot.db
  muster top --host root@10.240.0.10`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				o.flags.backup.File = args[0]
			}
			return o.errors.Explain(o.run(cmd.Context()))
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.flags.backup.At, "at", "", "read the continuous backup at this time, such as 2026-12-18T14:05 or \"10m ago\"")
	f.StringVar(&o.flags.backup.History, "history", "", cli.HistoryUsage)
	f.StringVar(&o.flags.backup.Identity, "identity", "", cli.IdentityUsage)
	f.StringSliceVar(&o.flags.hosts, "host", nil, "read the etcd on these hosts over SSH, without an inventory: [user@]address[:port]")
	f.StringVar(&o.flags.identityFile, "identity-file", "", "with --host, SSH private key file")
	f.StringSliceVar(&o.flags.direct.URLs, "endpoints", nil, "read the members at these client URLs, without an inventory")
	f.StringVar(&o.flags.direct.CA, "cacert", "", "with --endpoints, certificate file of the CA")
	f.StringVar(&o.flags.direct.Cert, "cert", "", "with --endpoints, client certificate file")
	f.StringVar(&o.flags.direct.Key, "key", "", "with --endpoints, client key file")
	f.StringVar(&o.flags.direct.User, "user", "", "with --endpoints, NAME:PASSWORD, or NAME with the password in ETCDCTL_PASSWORD")
	f.StringVar(&o.flags.prefix, "prefix", "", "count only the keys with this prefix")
	f.StringVar(&o.flags.etcdPrefix, "etcd-prefix", "", cli.EtcdPrefixUsage)
	f.IntVar(&o.flags.limit, "limit", topRows, "rows of each table; JSON has all groups")
	f.BoolVarP(&o.flags.watch, "watch", "w", false, "repeat until interrupted")
	f.Var(cli.NewDuration(&o.flags.interval, 5*time.Second), "interval", "time for which writes are counted")
	return cmd
}

func (f topFlags) ofBackup() bool { return f.backup.File+f.backup.At+f.backup.History != "" }

func (f topFlags) check() error {
	backup, hosts, direct := f.ofBackup(), len(f.hosts) > 0, len(f.direct.URLs) > 0
	switch {
	case backup && (hosts || direct), hosts && direct:
		return usage.Error(errors.New("top reads one source"), "pass only one of a backup, --host and --endpoints")
	case backup && f.watch:
		return usage.Error(errors.New("--watch cannot be used with a backup"), "omit one of them")
	case !backup && f.backup.Identity != "":
		return usage.Error(errors.New("--identity needs a backup"), "pass a snapshot or --at; the key for SSH is --identity-file")
	case !hosts && f.identityFile != "":
		return usage.Error(errors.New("--identity-file needs --host"), "pass the hosts; the identity that decrypts a backup is --identity")
	case !direct && f.direct.CA+f.direct.Cert+f.direct.Key+f.direct.User != "":
		return usage.Error(errors.New("--cacert, --cert, --key and --user need --endpoints"),
			"pass the client URL of a member, or omit them to use the inventory")
	case f.limit < 1:
		return usage.Error(fmt.Errorf("invalid --limit %d", f.limit), "use 1 or more")
	case f.interval < minInterval:
		return usage.Error(fmt.Errorf("invalid --interval %v", f.interval), fmt.Sprintf("use %v or more", minInterval))
	}
	return nil
}

func (o *topOptions) run(ctx context.Context) error {
	if err := o.flags.check(); err != nil {
		return err
	}
	how := provision.TopOptions{Prefix: o.flags.prefix, EtcdPrefix: o.flags.etcdPrefix, Keys: o.flags.limit, Window: o.flags.interval}
	bar := &top.ProgressBar{Out: io.Discard}
	if terminal.IsTerminal(o.io.Err) {
		bar.Out, how.Progress = o.io.RawErr(), bar.Show
	}
	defer bar.End()
	how.Emit = func(u *provision.Usage) error {
		bar.End()
		return o.printTop(u)
	}
	if o.flags.watch {
		how.Retry = func(err error) { fmt.Fprintf(o.io.Err, "warning: %v; trying again\n", err) }
	}
	opts := o.runner.Options(ctx, operation.Flags{}, nil)
	switch {
	case o.flags.ofBackup():
		return o.topOfBackup(ctx, o.flags.backup, how)
	case len(o.flags.direct.URLs) > 0:
		endpoints, err := o.flags.direct.Members()
		if err != nil {
			return err
		}
		return provision.TopOfEndpoints(ctx, endpoints, how)
	case len(o.flags.hosts) > 0:
		hosts, err := inventories.OfHosts("etcd", o.flags.identityFile, o.flags.hosts)
		if err != nil {
			return err
		}
		return provision.TopOfEtcd(ctx, hosts, opts, how)
	}
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	return provision.Top(ctx, cluster, opts, how)
}

func (o *topOptions) topOfBackup(ctx context.Context, source backups.Source, how provision.TopOptions) (err error) {
	var cluster *inventory.Cluster
	if !source.IsSnapshot() {
		if cluster, err = o.inventory.Load(); err != nil {
			return err
		}
	}
	opened, err := o.runner.OpenBackup(ctx, cluster, operation.Flags{}, source)
	if err != nil {
		return err
	}
	defer opened.Close()
	report, err := provision.TopOfBackup(ctx, top.BackupOf(opened), how.UsageOptions)
	if err != nil {
		return err
	}
	return how.Emit(report)
}

func (o *topOptions) printTop(u *provision.Usage) error {
	if !o.flags.watch {
		return o.io.Print.Document(u, func(w io.Writer) { top.Print(w, top.View(u, o.flags.limit)) })
	}
	return o.io.Print.Line(u, func(w io.Writer) {
		if height := terminal.Height(o.io.Out); height > 0 {
			fmt.Fprint(terminal.Raw(o.io.Out), terminal.ClearScreen)
			top.Print(w, top.ViewWithin(u, o.flags.limit, height-1))
			return
		}
		top.Print(w, top.View(u, o.flags.limit))
		fmt.Fprintln(w)
	})
}
