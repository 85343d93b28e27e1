package remote

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func setSlow(h *Host, slow bool) {
	h.conns.link.probed.Do(func() {})
	h.conns.link.slow = slow
}

func TestTransferWithoutProgressFails(t *testing.T) {
	for name, equip := range map[string]func(*server){"command": func(*server) {}, "sftp-server": withProgram, "subsystem": withSubsystem} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h, s := testHost(t)
			equip(s)
			hanging := filepath.Join(t.TempDir(), "hanging")
			if err := syscall.Mkfifo(hanging, 0o600); err != nil {
				t.Fatal(err)
			}
			pipe, err := os.OpenFile(hanging, os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer pipe.Close()
			s.program("gzip", "#!/bin/sh\nexec cat >"+hanging+"\n")
			h.stallLimit, h.sftpDirs = 400*time.Millisecond, t.TempDir()
			setSlow(h, true)
			if err := h.WriteFrom(testContext(t), oldFile(t), "sum", bytes.NewReader(noise(16<<20))); !errors.Is(err, errStalled) {
				t.Errorf("upload: %v", err)
			}
		})
	}
}

func TestWrongCopyIsNotInstalled(t *testing.T) {
	h, _ := testHost(t)
	name, group := owner(t)
	f, p := File{Path: filepath.Join(t.TempDir(), "musterd"), Mode: 0o755, Owner: name, Group: group}, NewPayload([]byte("right\n"))
	for script, right := range map[string]bool{"echo right": true, "echo wrong": false} {
		if err := h.WriteCopy(testContext(t), f, p.SHA256(), p.Size(), Origin{Script: script}); (err == nil) != right {
			t.Errorf("write %s: %v", script, err)
		}
		if err := h.StageCopy(testContext(t), f.Path, p, Origin{Script: script}); (err == nil) != right {
			t.Errorf("stage %s: %v", script, err)
		}
		sent := false
		if err := h.Upload(testContext(t), f, p, func(_, _ int64) { sent = true }); err != nil || sent == right {
			t.Errorf("upload after %s: sent %v, %v", script, sent, err)
		}
		checkFile(t, f.Path, p.Content(), 0o755)
	}
}

func TestRunAllStopsAtTheFailure(t *testing.T) {
	h, _ := testHost(t)
	file := filepath.Join(t.TempDir(), "file")
	done, err := h.RunAll(testContext(t), []Command{
		{Label: "first", Script: `printf %s "$1"; exit 0`, Args: []string{"it's"}},
		{Label: "second", Script: `set -e; echo "$# arguments"; (exit 3); echo too far`},
		{Label: "third", Script: `echo >"$1"`, Args: []string{file}},
	})
	if done != 1 || err == nil || !strings.HasSuffix(err.Error(), ": second: exit status 3: 0 arguments") || exists(file) {
		t.Errorf("%d done: %v", done, err)
	}
}
