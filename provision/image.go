package provision

import (
	"context"
	"errors"
	"fmt"
	"io"

	"go.etcd.io/etcd/api/v3/version"

	"muster/provision/internal/host/image"
)

// ImageName is the name that the image of one architecture has on the hosts of a
// stacked cluster. The source is the path of the server that the inventory gives.
func ImageName(ctx context.Context, o Options, source, architecture string) (string, error) {
	programs, err := newPrograms(o.withDefaults()).imagePrograms(ctx, source, architecture)
	if err != nil {
		return "", err
	}
	return image.Name(version.Version, programs), nil
}

// ImageArchitectures are those that an image can be for.
func ImageArchitectures() []string { return []string{"amd64", "arm64"} }

// Image writes the container image of the server and its tools for the
// architectures, Go's names of them, as a tar archive in the OCI image layout. Without
// architectures it is for all that there are programs for.
// It returns the image's name, which follows from its content, and its digest.
func Image(ctx context.Context, o Options, w io.Writer, architectures []string) (name, digest string, err error) {
	found := newPrograms(o.withDefaults())
	available := len(architectures) == 0
	if available {
		architectures = ImageArchitectures()
	}
	var platforms []image.Programs
	var missing error
	for _, architecture := range architectures {
		programs, err := found.imagePrograms(ctx, "", architecture)
		switch {
		case err == nil:
			platforms = append(platforms, programs)
		case available && errors.Is(err, ErrNoProgram):
			missing = err
		default:
			return "", "", err
		}
	}
	if len(platforms) == 0 {
		return "", "", missing
	}
	name = image.Name(version.Version, platforms...)
	if digest, err = image.Write(w, name, platforms...); err != nil {
		return "", "", fmt.Errorf("create the image %s: %w", name, err)
	}
	return name, digest, nil
}
