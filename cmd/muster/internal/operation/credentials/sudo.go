package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"

	"muster/provision/hint"
	"muster/provision/remote"
)

// askpassVariable is not SUDO_ASKPASS, whose program gives the password of the workstation.
const askpassVariable = "MUSTER_SUDO_ASKPASS"

// sudoPassword returns the source of the password for all hosts; nil without a terminal or an askpass program.
func (a *app) sudoPassword(ctx context.Context) *remote.Sudo {
	a.sudoOnce.Do(func() {
		if program := os.Getenv(askpassVariable); program != "" {
			a.sudo = &remote.Sudo{Ask: func(login string) ([]byte, error) { return askpass(ctx, program, "sudo password of "+login+": ") }}
		} else if a.canAskSecret() {
			a.sudo = &remote.Sudo{Ask: func(login string) ([]byte, error) {
				return a.askSecret(ctx, "sudo password of "+login+", for all hosts (empty for none)")
			}}
		}
	})
	return a.sudo
}

func askpass(ctx context.Context, program, question string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, program, question)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, hint.Add(fmt.Errorf("run %s of %s: %w", program, askpassVariable, err), "name a program that prints the password of sudo")
	}
	line, _, _ := bytes.Cut(out, []byte("\n"))
	return bytes.TrimSuffix(line, []byte("\r")), nil
}
