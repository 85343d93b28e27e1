package inventories

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/inventories/fileowner"
	"muster/cmd/muster/internal/ui/paste"
	"muster/cmd/muster/internal/ui/prompt"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/templates/shellword"
)

// Loader reads the inventories of one command line.
type Loader struct {
	// Files are inventory files and directories of them.
	Files []string
	// Selected are the names of the clusters to work on; empty for all.
	Selected []string
	// Root is the root command, whose flags complete the commands in messages.
	Root *cobra.Command
	// FindNames is provision.FindNames for the command that runs.
	FindNames func([]*inventory.Cluster) error

	// Invalid are the files that LoadFleet has left out.
	Invalid []InvalidFile

	io     *terminal.Streams
	prompt *prompt.Prompter
	// restoreOwners are the results of fileowner.Keep.
	restoreOwners []func() error
}

// NewLoader returns a Loader that prints its warnings to the streams.
func NewLoader(streams *terminal.Streams, prompter *prompt.Prompter) *Loader {
	return &Loader{io: streams, prompt: prompter}
}

// ReadsStdin reports whether one of the inventories is the standard input.
func (l *Loader) ReadsStdin() bool { return slices.Contains(l.Files, StandardInput) }

// Load reads the cluster selected by --file and --cluster, which must be
// exactly one, and prints the warnings about it.
func (l *Loader) Load(opts ...inventory.Option) (*inventory.Cluster, error) {
	clusters, err := l.LoadAll(opts...)
	if err != nil {
		return nil, err
	}
	if len(clusters) > 1 {
		return nil, SeveralClustersError(clusters)
	}
	return clusters[0], nil
}

// SeveralClustersError is the error of a command for one cluster that has got several.
func SeveralClustersError(clusters []*inventory.Cluster) error {
	return usage.Error(
		fmt.Errorf("this command works on one cluster, but the inventory has %d: %s", len(clusters), strings.Join(Names(clusters), ", ")),
		"choose one, for example --cluster "+clusters[0].Name)
}

// LoadAll reads the clusters selected by --file and --cluster, at least
// one, and prints the warnings about them. A command passes options only if it can work
// without a login. For all others, the hosts are asked for the names that the inventory lacks.
func (l *Loader) LoadAll(opts ...inventory.Option) ([]*inventory.Cluster, error) {
	clusters, warnings, err := l.Read(append(opts, inventory.OptionalServer())...)
	PrintWarnings(l.io.Err, warnings)
	if err != nil {
		return clusters, err
	}
	return clusters, l.prepare(clusters, len(opts) == 0)
}

// LoadFleet is LoadAll for a command that reports each invalid file as one failed cluster. isFleet is false
// for a single cluster without such a file.
func (l *Loader) LoadFleet(opts ...inventory.Option) (clusters []*inventory.Cluster, isFleet bool, err error) {
	var warnings []inventory.Warning
	clusters, l.Invalid, warnings, err = l.source().ReadValid(l.withChecks(append(opts, inventory.OptionalServer()))...)
	PrintWarnings(l.io.Err, warnings)
	if err != nil {
		return nil, false, err
	}
	return clusters, len(clusters)+len(l.Invalid) > 1, l.prepare(clusters, len(opts) == 0)
}

func (l *Loader) prepare(clusters []*inventory.Cluster, logsIn bool) error {
	if logsIn && l.FindNames != nil {
		if err := l.FindNames(clusters); err != nil {
			return err
		}
	}
	l.io.Advice = l.Completer(len(l.Selected) > 0, clusters...)
	l.keepOwners(clusters)
	return nil
}

// InSelectedOrder returns clusters in the order of --cluster, or else as they are.
func (l *Loader) InSelectedOrder(clusters []*inventory.Cluster) []*inventory.Cluster {
	return slices.SortedStableFunc(slices.Values(clusters), func(a, b *inventory.Cluster) int {
		return slices.Index(l.Selected, a.Name) - slices.Index(l.Selected, b.Name)
	})
}

// keepOwners lets Close give the files of a run as root to the owner of the certificate directory.
func (l *Loader) keepOwners(clusters []*inventory.Cluster) {
	for _, c := range clusters {
		l.restoreOwners = append(l.restoreOwners, fileowner.Keep(c.PKI.Dir, provision.Directories(c)...))
	}
}

// Close gives the files of a run as root to the owners of the certificate directories.
func (l *Loader) Close() {
	for _, restore := range l.restoreOwners {
		if err := restore(); err != nil {
			fmt.Fprintf(l.io.Err, "warning: files of this run may still belong to root: %v; give them to the owner of the directory with chown\n",
				err)
		}
	}
}

// PrintWarnings prints a line for each warning about an inventory.
func PrintWarnings(w io.Writer, warnings []inventory.Warning) {
	for _, warning := range warnings {
		fmt.Fprintf(w, "warning: %s\n", warning)
	}
}

// Read is LoadAll without its side effects: it returns the warnings, and asks no host.
func (l *Loader) Read(opts ...inventory.Option) ([]*inventory.Cluster, []inventory.Warning, error) {
	return l.source().Read(l.withChecks(opts)...)
}

func (l *Loader) source() Source { return Source{Files: l.Files, Selected: l.Selected, Stdin: l.io.In} }

func (l *Loader) withChecks(opts []inventory.Option) []inventory.Option {
	opts = append(opts, inventory.CheckFlags(), inventory.CheckFiles(), inventory.OptionalStoreKeys())
	if l.prompt.CanAskSecret() {
		opts = append(opts, inventory.CanPrompt())
	}
	return opts
}

// OneFile returns the file in --file, for commands that write it.
func (l *Loader) OneFile() (string, error) {
	if len(l.Files) > 1 {
		return "", usage.Error(fmt.Errorf("this command writes one inventory, but --file is given %d times", len(l.Files)), "pass --file once")
	}
	return l.Files[0], nil
}

// Completer returns what adds the flags of this run to the commands that it names for some clusters.
// With several, the inventory has more than these.
func (l *Loader) Completer(several bool, clusters ...*inventory.Cluster) paste.Completer {
	c := paste.Completer{Root: l.Root}
	if !slices.Equal(l.Files, []string{DefaultFile}) {
		c.Flags = append(c.Flags, paste.Flag{Long: "--file", Short: "-f", Values: l.Files})
	}
	if several {
		c.Flags = append(c.Flags, paste.Flag{Long: "--cluster", Values: Names(clusters)})
	}
	if l.Root != nil && l.Root.Flag("ca-identity").Changed {
		file := l.Root.Flag("ca-identity").Value.String()
		if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() { // a pipe cannot be read again
			file = "IDENTITY-FILE"
		}
		c.Flags = append(c.Flags, paste.Flag{Long: "--ca-identity", Values: []string{file}})
	}
	for _, cluster := range clusters {
		c.Hosts = append(c.Hosts, HostNames(cluster)...)
	}
	return c
}

// Flags returns the flags that select a cluster as this command line does.
func (l *Loader) Flags(c *inventory.Cluster) string { return FlagsOf(c, len(l.Selected) > 0) }

// FlagsOf returns the flags that select a cluster, with --cluster if there
// are several.
func FlagsOf(c *inventory.Cluster, several bool) string {
	file := c.File()
	if file == StdinName {
		file = StandardInput
	}
	if several {
		return shellword.Join("-f", file, "--cluster", c.Name)
	}
	return shellword.Join("-f", file)
}
