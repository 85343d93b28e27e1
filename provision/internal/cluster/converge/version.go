package converge

import (
	"context"
	"fmt"
	"strings"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/install"
	"muster/provision/remote"
)

// EtcdVersion asks the server that is installed for its version. It is empty for
// musterd, which creates a cluster from a snapshot by itself.
func EtcdVersion(ctx context.Context, h *engine.Host) (string, error) {
	return etcdVersionBy(ctx, h, AskVersion(h))
}

func etcdVersionBy(ctx context.Context, h *engine.Host, ask remote.Command) (string, error) {
	result, err := h.Remote.Run(ctx, ask)
	if err != nil || strings.Contains(result.Stdout, "musterd Version:") {
		return "", err
	}
	_, text, _ := strings.Cut(result.Stdout, "etcd Version: ")
	if fields := strings.Fields(text); len(fields) > 0 {
		return fields[0], nil
	}
	return "", fmt.Errorf("%s: the output of the server does not contain its version: %q", h.Name, result.Stdout)
}

// AskVersion runs the installed server for its version.
func AskVersion(h *engine.Host) remote.Command {
	c := remote.Command{
		Label: "read the version of the server", Script: `"$1" --version`, Args: []string{install.ProgramPath(h, install.ServerProgram)},
	}
	if h.Unit().IsPod() {
		c.Functions, c.Script, c.Args = hostdata.ImageFunctions, `image_run "$1" etcd --version`, []string{h.Want.Image}
	}
	return c
}
