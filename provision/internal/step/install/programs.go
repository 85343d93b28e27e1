package install

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Source supplies the programs to install.
type Source interface {
	// Find returns a program for linux on an architecture, by Go's name of it.
	// The source is the path that the inventory gives, usually empty.
	// For a program that runs on a macOS workstation, arch is "darwin/ARCH".
	Find(ctx context.Context, program, source, arch string) (*remote.Payload, error)
	// Image returns the container image of the server, as a tar archive, and its
	// name. The source is the path of the server that the inventory gives.
	Image(ctx context.Context, source, arch string) (name string, image *remote.Payload, err error)
}

// Programs installs the programs of a source.
type Programs struct{ Source }

// The names of the programs on a host.
const (
	ServerProgram = "musterd"
	ClientProgram = "musterctl"
)

// ProgramPath returns where a program is on the host.
func ProgramPath(h *engine.Host, program string) string {
	for _, b := range h.Want.Binaries {
		if b.Program == program {
			return b.Path
		}
	}
	return program
}

// For returns the content of a program for a host.
func (p Programs) For(ctx context.Context, h *engine.Host, b desired.Binary) (*remote.Payload, error) {
	if b.Program == desired.ImageProgram {
		_, image, err := p.Image(ctx, b.Source, h.Facts.Architecture())
		return image, err
	}
	if b.Program == desired.SenderProgram {
		return p.Find(ctx, "musterd", "", h.Facts.Architecture())
	}
	return p.Find(ctx, b.Program, b.Source, h.Facts.Architecture())
}

// Install uploads programs, creates the links to them and imports the container image.
func (p Programs) Install(ctx context.Context, h *engine.Host) error {
	if err := setAttributes(ctx, h, true); err != nil {
		return err
	}
	if err := p.upload(ctx, h, h.Take(plan.UploadProgram)); err != nil {
		return err
	}
	var links []engine.Scripted
	for _, c := range h.Take(plan.MakeLink) {
		l := h.Want.Links[slices.IndexFunc(h.Want.Links, func(l desired.Link) bool { return l.Path == c.Name })]
		links = append(links, engine.Scripted{Sentence: fmt.Sprintf("linked %s to %s", l.Path, l.Target), Command: remote.Command{
			Label: "link " + l.Path, Script: `ln -sfn "$2" "$1"`, Args: []string{l.Path, l.Target},
		}})
	}
	if err := h.ChangeByScripts(ctx, links); err != nil {
		return err
	}
	for _, c := range h.Take(plan.RemoveLink) {
		if err := h.ChangeByScript(ctx, "removed the link "+c.Name, remote.Command{Label: "remove " + c.Name, Script: `rm -f -- "$1"`, Args: []string{c.Name}}); err != nil {
			return err
		}
	}
	for _, c := range h.Take(plan.ImportImage) {
		if err := importImage(ctx, h, c.Name); err != nil {
			return err
		}
	}
	return nil
}

// upload uploads programs at the same time.
func (p Programs) upload(ctx context.Context, h *engine.Host, changes []plan.Change) error {
	for _, c := range changes {
		if c.Action == plan.Update {
			if err := h.BeforeUpgrade(ctx); err != nil {
				return err
			}
		}
		if err := markRestart(ctx, h, c.Name); err != nil {
			return err
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, c := range changes {
		b := h.Want.Binaries[slices.IndexFunc(h.Want.Binaries, func(b desired.Binary) bool { return b.Path == c.Name })]
		group.Go(func() error {
			program, err := p.For(ctx, h, b)
			if err != nil {
				return fmt.Errorf("%s: %w", h.Name, err)
			}
			file := remote.File{Path: b.Path, Mode: b.Mode, Owner: b.Owner, Group: b.Group}
			return h.Change(ctx, fmt.Sprintf("installed %s (%.1f MiB)", b.Path, float64(program.Size())/(1<<20)), func(ctx context.Context) error {
				return h.Remote.Upload(ctx, file, program, h.Progress(path.Base(b.Path)))
			})
		})
	}
	return group.Wait()
}

// importImage has the container runtime read the image that was uploaded.
func importImage(ctx context.Context, h *engine.Host, image string) error {
	i := slices.IndexFunc(h.Want.Binaries, func(b desired.Binary) bool { return b.Program == desired.ImageProgram })
	err := h.ChangeByScript(ctx, "imported the image "+image, remote.Command{
		Label: "import the image", Functions: hostdata.ImageFunctions, Script: `image_import "$1" "$2"`,
		Args: []string{h.Want.Binaries[i].Path, image},
	})
	if err == nil {
		h.MarkImage(image)
	}
	return err
}

// TidyImages has the container runtime remove the images that the member ran from before.
func TidyImages(ctx context.Context, h *engine.Host) error {
	old := h.Take(plan.RemoveImage)
	if len(old) == 0 {
		return nil
	}
	var sentences []string
	for _, c := range old {
		sentences = append(sentences, "removed the image "+c.Name)
	}
	return h.ChangeTogether(ctx, sentences, func(ctx context.Context) error {
		_, err := h.Remote.Run(ctx, remote.Command{
			Label: "remove old images", Functions: hostdata.ImageFunctions, Script: `image_tidy "$1"`, Args: []string{h.Want.Image},
		})
		return err
	})
}

// RemoveImages has the container runtime remove all images of the member.
func RemoveImages(ctx context.Context, h *engine.Host) error {
	if len(h.Facts.Images) == 0 {
		return nil
	}
	return h.ChangeByScript(ctx, "removed "+strings.Join(h.Facts.Images, " and "), remote.Command{
		Label: "remove the images", Functions: hostdata.ImageFunctions, Script: "image_tidy ''",
	})
}
