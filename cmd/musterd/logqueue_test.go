package main

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/coreos/go-systemd/v22/journal"

	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/tier"
	"muster/kvserver/test/support/wait"
)

func TestBadOutputLeavesTheOthers(t *testing.T) {
	for _, fault := range []string{"blocks", "fails"} {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				reader, stderr := io.Pipe()
				defer reader.Close()
				if fault == "fails" {
					reader.Close()
				}
				options := defaultLog()
				options.outputs = []string{"stderr", "stdout"}
				var stdout strings.Builder
				logger, closeLog, err := options.open(&stdout, stderr)
				if err != nil {
					t.Fatal(err)
				}
				for range 2 * queuedLines {
					logger.Info("line")
				}
				closeLog()
				if lines := strings.Count(stdout.String(), "\n"); lines != 2*queuedLines {
					t.Errorf("the other output has %d lines", lines)
				}
			})
		})
	}
}

func TestClosedStreamContinuesInTheJournal(t *testing.T) {
	reader, stream := io.Pipe()
	reader.Close()
	var sent string
	_, err := io.WriteString(journalStream{stream, func(message string, _ journal.Priority, _ map[string]string) error {
		sent = message
		return nil
	}}, "line\n")
	if err != nil || sent != "line" {
		t.Errorf("the journal has %q (%v)", sent, err)
	}
}

func TestMemberSurvivesAClosedLogAndSIGHUP(t *testing.T) {
	tier.Slow(t)
	reader, log, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	reader.Close()
	client, peer := "http://"+loopback.Address(t), "http://"+loopback.Address(t)
	member := exec.CommandContext(t.Context(), processes.Musterd(t), "--data-dir", t.TempDir(), "--initial-cluster", "default="+peer,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--listen-client-urls", client, "--advertise-client-urls", client)
	member.Stderr = log
	if err := member.Start(); err != nil {
		t.Fatal(err)
	}
	wait.Eventually(t, "the member is healthy", func() bool {
		response, err := http.Get(client + "/health")
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	for _, signal := range []os.Signal{syscall.SIGHUP, syscall.SIGTERM} {
		if err := member.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
	}
	if err := member.Wait(); err != nil {
		t.Errorf("the member has not stopped cleanly: %v", err)
	}
}
