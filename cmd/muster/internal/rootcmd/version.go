package rootcmd

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/kvserver/report"
)

// build describes the program that is running.
type build struct {
	Version  string `json:"version"`
	Revision string `json:"revision"` // of the checkout, "+dirty" when it had changes; "unknown" without one
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func (b build) String() string {
	return fmt.Sprintf("muster %s %s %s %s", b.Version, b.Revision, b.Go, b.Platform)
}

// versionOptions has what muster version works with.
type versionOptions struct {
	io *terminal.Streams
}

func newVersionCommand(factory *cli.Factory) *cobra.Command {
	o := &versionOptions{io: factory.IO}
	return &cobra.Command{
		Use:     "version",
		Short:   "print the version of muster",
		Long:    "version prints the release of muster, its commit, its Go version and its\nplatform. It contacts no host.",
		Example: "  muster version",
		Args:    cli.NoArguments,
		RunE:    func(*cobra.Command, []string) error { return o.run() },
	}
}

func (o *versionOptions) run() error {
	b := thisBuild()
	return o.io.Print.Line(b, output.Textf("%s\n", b))
}

func thisBuild() build {
	b := build{Version: report.Release(), Revision: "unknown", Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return b
	}
	modified := ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			b.Revision = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			modified = "+dirty"
		}
	}
	b.Revision += modified
	return b
}
