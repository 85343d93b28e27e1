package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/question"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/ui/view"
	"muster/cmd/muster/internal/usage"
	"muster/pki/pemfile"
	"muster/provision"
	"muster/provision/inventory"
	"muster/templates/shellword"
)

// adoptFlags are the flags of adopt.
type adoptFlags struct {
	operation.Flags
	identityFile  string
	keepEtcd      string // path of the etcd program
	caKey         string // path of the CA key
	rootPassword  string // path of a file
	newCA, dropV2 bool
	undo          bool
	rehearse      bool
	topology      string // empty: keep the current one
}

// readCAKey returns nil without --ca-key.
func (f adoptFlags) readCAKey() ([]byte, error) {
	if f.caKey == "" {
		return nil, nil
	}
	key, err := os.ReadFile(f.caKey)
	if err != nil {
		return nil, usage.Error(fmt.Errorf("read the CA key: %w", err), "pass a readable file with --ca-key")
	}
	if cause, fix := pemfile.Fault(f.caKey, key); cause != "" {
		return nil, usage.Error(fmt.Errorf("the CA key %s %s", f.caKey, cause), fix)
	}
	return key, nil
}

// options reads the files that the flags name.
func (f adoptFlags) options() (how provision.AdoptOptions, err error) {
	how = provision.AdoptOptions{Undo: f.undo, NewCA: f.newCA, DropV2: f.dropV2}
	if f.rootPassword != "" {
		text, err := os.ReadFile(f.rootPassword)
		if err != nil {
			return how, usage.Error(fmt.Errorf("read the password: %w", err), "pass a readable file with --root-password-file")
		}
		how.RootPassword = strings.TrimRight(string(text), "\r\n")
	}
	how.CAKey, err = f.readCAKey()
	return how, err
}

// secondStep returns the command that takes over what the first step has found.
func (f adoptFlags) secondStep(file string, t *provision.Takeover) string {
	words := []string{"muster", "adopt", "-f", file}
	for _, flag := range [][]string{{"--ca-key", f.caKey}, {"--root-password-file", f.rootPassword}, {"--binary-dir", f.BinaryDir}} {
		if flag[1] != "" {
			words = append(words, flag...)
		}
	}
	if t.NewCA {
		words = append(words, "--new-ca")
	}
	if f.dropV2 {
		words = append(words, "--drop-v2")
	}
	return shellword.Join(words...)
}

// adoptOptions has the flags of muster adopt, and what it works with.
type adoptOptions struct {
	io        *terminal.Streams
	prompt    *prompt.Prompter
	errors    *errortext.Printer
	inventory *inventories.Loader
	runner    *operation.Runner

	flags adoptFlags
}

// NewAdoptCommand returns the command muster adopt.
func NewAdoptCommand(factory *cli.Factory) *cobra.Command {
	o := &adoptOptions{io: factory.IO, prompt: factory.Prompt, errors: factory.Errors, inventory: factory.Inventory, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:   "adopt [[user@]address[:port]...]",
		Short: "migrate an existing etcd cluster to muster",
		Long: `adopt migrates an etcd cluster that systemd or static pods run. With hosts it
only inspects them and writes an inventory; without hosts it migrates the
cluster of that inventory.

By default the data moves to musterd by snapshot, and writes pause until it is
verified. With --keep-etcd the cluster keeps etcd and its data, and stays
available. --rehearse tests the migration on this machine and estimates the
pause.

The cluster keeps its CA, whose key comes from a host or from --ca-key. An etcd
without TLS needs --new-ca, and its clients need new URLs and certificates.
adopt sets etcd.external in kubeadm-config; from then on only muster renews the
certificates of etcd.

Nothing is deleted, and the old members start again if the new members fail. To
resume an interrupted migration, run it again. --undo rolls it back, also later
and with all writes.`,
		Example: `  muster adopt --rehearse root@10.240.0.10 root@10.240.0.11 root@10.240.0.12
  muster adopt root@10.240.0.10 root@10.240.0.11 root@10.240.0.12
  muster adopt`,
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd.Context(), args) },
	}
	f := cmd.Flags()
	f.StringVar(&o.flags.identityFile, "identity-file", "", "with hosts: SSH private key file")
	f.StringVar(&o.flags.keepEtcd, "keep-etcd", "", "with hosts: keep running etcd, with the binary at this path")
	f.StringVar(&o.flags.caKey, "ca-key", "", "CA key file, if the key is on no host")
	f.BoolVar(&o.flags.newCA, "new-ca", false, "create a CA, although each client then needs new certificates")
	f.BoolVar(&o.flags.dropV2, "drop-v2", false, "migrate the cluster without its v2 data")
	f.StringVar(&o.flags.rootPassword, "root-password-file", "", "file with the password of etcd's user root, if authentication is enabled")
	f.StringVar(&o.flags.topology, "topology", "", "with hosts: external or stacked (default stacked if kubeadm runs etcd, else external)")
	f.BoolVar(&o.flags.rehearse, "rehearse", false, "test the migration with a copy on this machine, and change nothing")
	f.BoolVar(&o.flags.undo, "undo", false, "roll the migration back to the old members")
	f.StringVar(&o.flags.BinaryDir, "binary-dir", "", "install musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	f.IntVar(&o.flags.Concurrency, "concurrency", provision.DefaultConcurrency, "number of hosts to work on in parallel")
	o.flags.Timeout.AddTo(f)
	f.BoolVarP(&o.flags.Yes, "yes", "y", false, "skip the confirmation")
	return cmd
}

func (o *adoptOptions) run(ctx context.Context, args []string) error {
	if err := o.flags.Check(); err != nil {
		return err
	}
	if t := inventory.Topology(o.flags.topology); t != "" && t != inventory.External && t != inventory.Stacked {
		return usage.Error(fmt.Errorf("invalid --topology %q", o.flags.topology), "use external or stacked")
	}
	if o.flags.rehearse && (o.flags.undo || o.flags.keepEtcd != "") {
		return usage.Error(errors.New("--rehearse cannot be used with --undo or --keep-etcd"),
			"omit one of the flags; a rehearsal tries the move to musterd")
	}
	if len(args) > 0 {
		return o.inspectEtcd(ctx, args)
	}
	return o.adopt(ctx)
}

// inspectEtcd finds the etcd on the given hosts and writes its inventory.
func (o *adoptOptions) inspectEtcd(ctx context.Context, args []string) error {
	if o.flags.undo {
		return usage.Error(errors.New("--undo cannot be used with hosts"), "omit the hosts; muster adopt then uses the inventory")
	}
	how, err := o.flags.options()
	if err != nil {
		return err
	}
	file, err := o.inventory.OneFile()
	if err != nil {
		return err
	}
	if _, err := os.Lstat(file); err == nil && file != inventories.StandardInput && !o.flags.rehearse {
		return usage.Error(fmt.Errorf("%s already exists", file),
			"omit the hosts to adopt the cluster in this inventory, or choose another file with --file")
	}
	name := "prod"
	if len(o.inventory.Selected) > 0 {
		name = o.inventory.Selected[0]
	}
	hosts, err := inventories.OfHosts(name, o.flags.identityFile, args)
	if err != nil {
		return err
	}
	if o.flags.keepEtcd != "" {
		if o.flags.keepEtcd, err = filepath.Abs(o.flags.keepEtcd); err != nil {
			return err
		}
	}
	quiet := progress.Plain(io.Discard)
	etcd, err := provision.FindEtcd(ctx, hosts, o.runner.Options(ctx, o.flags.Flags, quiet), o.flags.keepEtcd,
		inventory.Topology(o.flags.topology))
	if err != nil {
		return o.errors.Explain(err)
	}
	text, cluster, takeover, err := o.checkFound(ctx, how, etcd, file)
	if err != nil {
		return err
	}
	if o.flags.rehearse {
		return o.rehearse(ctx, how, cluster)
	}
	event := foundEvent{Time: time.Now(), Kind: "found", Found: *takeover, Left: etcd.Left}
	if err := o.io.Print.Notice(event, output.Textf("%s%s%s%s", oldMembersText(*takeover), leftText(takeover.Dropped),
		takeoverWarnings(*takeover), question.Adopt(cluster, *takeover, o.flags.dropV2).Text())); err != nil {
		return err
	}
	if file == inventories.StandardInput {
		_, err := o.io.Out.Write(text)
		return err
	}
	if err := inventories.WriteNew(file, text); err != nil {
		return err
	}
	fmt.Fprintf(o.io.Err, "wrote %s; no host was changed\nnext: %s\n", file, o.flags.secondStep(file, takeover))
	return nil
}

// checkFound returns the inventory of an etcd that was found, with a quota that fits its data.
func (o *adoptOptions) checkFound(
	ctx context.Context, how provision.AdoptOptions, etcd *provision.FoundEtcd, file string,
) (text []byte, cluster *inventory.Cluster, takeover *provision.Takeover, err error) {
	if text, err = inventories.Adopted(etcd); err != nil {
		return nil, nil, nil, err
	}
	cluster, warnings, err := inventory.Load(file, bytes.NewReader(text), inventory.CanPrompt())
	if err != nil {
		return nil, nil, nil, fmt.Errorf("create an inventory of the etcd that was found: %w", err)
	}
	takeover, err = provision.CheckAdoptionWith(ctx, cluster, o.runner.Options(ctx, o.flags.Flags, progress.Plain(io.Discard)), how)
	if refused, ok := errors.AsType[*provision.PreflightError](err); ok && refused.Quota > 0 && etcd.Inventory.Quota == "" {
		etcd.SetQuota(refused.Quota)
		fmt.Fprintf(o.io.Err, "note: the inventory gets quota: %s, because %s\n", etcd.Inventory.Quota, refused.Problems[0].Text)
		return o.checkFound(ctx, how, etcd, file)
	}
	inventories.PrintWarnings(o.io.Err, warnings)
	if err != nil {
		return nil, nil, nil, o.errors.Explain(err)
	}
	return text, cluster, takeover, nil
}

// foundEvent is the JSON output of adopt with hosts.
type foundEvent struct {
	Time  time.Time          `json:"time"`
	Kind  string             `json:"kind"`
	Found provision.Takeover `json:"found"`
	Left  map[string]string  `json:"left,omitempty"`
}

func oldMembersText(t provision.Takeover) string {
	var b strings.Builder
	if t.Returns {
		for _, h := range t.Hosts {
			fmt.Fprintf(&b, "%s: etcd %s, data in %s\n", h.Name, originText(h), h.DataDir)
		}
		return b.String()
	}
	fmt.Fprintf(&b, "cluster %s runs etcd with %s, database size %s:\n", t.Cluster, textfmt.Count(len(t.Hosts), "member"),
		humanize.IBytes(uint64(max(t.Bytes, 0))))
	for _, h := range t.Hosts {
		state := "etcd " + h.Version
		switch {
		case h.Version == "":
			state = "etcd, not responding"
		case h.Leader:
			state += ", leader"
		}
		fmt.Fprintf(&b, "  %s: %s, %s, data in %s\n", h.Name, state, originText(h), h.DataDir)
	}
	return b.String()
}

func originText(h provision.TakeoverHost) string {
	if h.Installer == string(provision.InstallerOther) {
		return "started by " + h.Source
	}
	return fmt.Sprintf("installed by %s (%s)", h.Installer, h.Source)
}

func takeoverWarnings(t provision.Takeover) string {
	var b strings.Builder
	for _, warning := range t.Warnings {
		fmt.Fprintf(&b, "warning: %s\n", warning)
	}
	return b.String()
}

func leftText(left map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(left)) {
		fmt.Fprintf(&b, "flag %s is dropped: %s\n", name, left[name])
	}
	return b.String()
}

func (o *adoptOptions) adopt(ctx context.Context) error {
	cluster, err := o.inventory.Load()
	if err != nil {
		return err
	}
	how, err := o.flags.options()
	if err != nil {
		return err
	}
	if o.flags.rehearse {
		return o.rehearse(ctx, how, cluster)
	}
	d := o.runner.NewDialog(inventories.HostNames(cluster))
	how.Confirm = func(ctx context.Context, t provision.Takeover) (bool, error) {
		_ = o.io.Print.Notice(nil, output.Textf("%s", takeoverWarnings(t)))
		form := question.Adopt(cluster, t, o.flags.dropV2)
		form.Details = oldMembersText(t) + leftText(t.Dropped)
		return d.Ask(ctx, form, o.flags.Consent())
	}
	opts := o.runner.Options(ctx, o.flags.Flags, d)
	opts.AskKubernetes = o.io.Format == output.Plain
	report, err := provision.Adopt(ctx, cluster, opts, how)
	if err := d.End(err); err != nil {
		return err
	}
	return o.io.Print.Line(adoptResult{view.NewResult(report.Changes, report.Elapsed, report.Status), report.Pause.Seconds()},
		func(w io.Writer) {
			if o.flags.undo {
				fmt.Fprintf(w, "cluster %s is back on its old members: %s in %v%s\n", cluster.Name, textfmt.Count(report.Changes, "change"),
					o.prompt.Worked(report.Elapsed), pauseText(report.Pause))
				return
			}
			fmt.Fprintf(w, "cluster %s is adopted and verified: %s in %v%s\n\n", cluster.Name, textfmt.Count(report.Changes, "change"),
				o.prompt.Worked(report.Elapsed), pauseText(report.Pause))
			view.PrintMembers(w, report.Status)
			fmt.Fprintf(w, "\nFrom now on only muster renews the certificates of etcd. kubeadm upgrade and kubeadm certs renew do not.\n"+
				"To keep them valid, %s\n", provision.RenewalAdvice(cluster))
			advice := o.inventory.Completer(len(o.inventory.Selected) > 0, cluster)
			if o.flags.newCA {
				fmt.Fprintf(w, "\nEach client needs the URL %s and the files of: %s\n", cluster.Hosts[0].ClientURL(),
					advice.Complete("muster certs export --client app ./app-pki"))
			}
			fmt.Fprintf(w, "\nThe data is in %s; an undo needs the other files of the old etcd.\n", cluster.Hosts[0].Server.DataDir)
			fmt.Fprint(w, "next: change the cluster with muster apply\n", view.RemainingText(report.Remaining))
		})
}

func pauseText(pause time.Duration) string {
	if pause <= 0 {
		return ""
	}
	return fmt.Sprintf(", writes were refused for %v", pause.Round(10*time.Millisecond))
}

// adoptResult is the last line of adopt's JSON output.
type adoptResult struct {
	view.Result
	Pause float64 `json:"pauseSeconds"`
}
