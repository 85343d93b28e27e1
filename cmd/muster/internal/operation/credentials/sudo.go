package credentials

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

// Sudo returns the source of the password for all hosts; nil without a terminal or an askpass program.
func (s *Store) Sudo(ctx context.Context) *remote.Sudo {
	s.sudoOnce.Do(func() {
		if program := os.Getenv(askpassVariable); program != "" {
			s.sudo = &remote.Sudo{Ask: func(login string) ([]byte, error) { return askpass(ctx, program, "sudo password of "+login+": ") }}
		} else if s.prompt.CanAskSecret() {
			s.sudo = &remote.Sudo{Ask: func(login string) ([]byte, error) {
				return s.prompt.AskSecret(ctx, "sudo password of "+login+", for all hosts (empty for none)")
			}}
		}
	})
	return s.sudo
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
