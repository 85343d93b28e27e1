package integrate

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"muster/cmd/muster/internal/cli"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/base/durable"
)

// imageOptions has the flags of muster image, and what it works with.
type imageOptions struct {
	io     *terminal.Streams
	runner *operation.Runner

	architectures []string
	binaryDir     string
}

// NewImageCommand returns the command muster image.
func NewImageCommand(factory *cli.Factory) *cobra.Command {
	o := &imageOptions{io: factory.IO, runner: factory.Runner}
	cmd := &cobra.Command{
		Use:     "image FILE",
		Short:   "write the container image of the server to a file",
		Example: "  muster image musterd.tar --arch amd64",
		Long: `image writes the container image of musterd to FILE, as an OCI tar archive. The
same binaries always produce the same bytes and the same image name.

The image contains only etcd (which is musterd), etcdctl, etcdutl and sh. To
import it on a host without a registry:

    ctr --namespace k8s.io images import FILE`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return o.run(cmd.Context(), args[0], provision.Options{BinaryDir: o.binaryDir, Reporter: o.runner.Progress.Start(nil)})
		},
	}
	cmd.Flags().StringSliceVar(&o.architectures, "arch", nil, "architectures in the image (default: all that are installed)")
	cmd.Flags().StringVar(&o.binaryDir, "binary-dir", "", "use musterd-linux-ARCH and musterctl-linux-ARCH from this directory")
	return cmd
}

func (o *imageOptions) run(ctx context.Context, path string, opts provision.Options) error {
	for _, architecture := range o.architectures {
		if !slices.Contains(provision.ImageArchitectures(), architecture) {
			return usage.Error(fmt.Errorf("invalid --arch %q", architecture), "use amd64, arm64 or amd64,arm64")
		}
	}
	var name, digest string
	err := durable.WriteFile(path, 0o644, func(w io.Writer) (err error) {
		name, digest, err = provision.Image(ctx, opts, w, o.architectures)
		return err
	})
	if err != nil {
		return err
	}
	return o.io.Print.Line(map[string]string{"path": path, "name": name, "digest": digest},
		output.Textf("%s\n  name    %s\n  digest  %s\n", path, name, digest))
}
