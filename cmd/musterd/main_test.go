package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
)

// Tools look for this line in etcd's own form.
func TestVersion(t *testing.T) {
	var out bytes.Buffer
	if err := run(context.Background(), []string{"--version"}, nil, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`^etcd Version: 3\.7\.\d+\nGit SHA: .+\nGo Version: go.+\nGo OS/Arch: \w+/\w+\nmusterd Version: .+\n$`).MatchString(out.String()) {
		t.Errorf("--version prints\n%s", out.String())
	}
}

// The whole output of starts that fail: each cause is followed by its hint.
func TestStartErrors(t *testing.T) {
	dir := t.TempDir()
	data := func(name, file, text string) string {
		path := filepath.Join(dir, name, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return "--data-dir=" + filepath.Join(dir, name)
	}
	for name, test := range map[string]struct {
		args []string
		want string
	}{
		"wrong flag": {[]string{"--nmae=a"}, `error: unknown flag --nmae
hint: did you mean --name?
`},
		"unknown data": {[]string{data("foreign", "kv/data", "")}, `error: the data directory belongs to another member: DIR/foreign contains "kv" but no member.json, and musterd does not overwrite unknown data (reason=damaged)
hint: set --data-dir to the right directory, or move this one away
`},
		"damaged file": {[]string{data("damaged", "member.json", "{")}, `error: DIR/damaged/member.json: the file is damaged: unexpected end of JSON input (reason=damaged)
hint: replace this member: run ` + "`muster replace HOST`, or run `etcdctl member remove` and `etcdctl member add`" + ` and start it with an empty data directory
`},
		"newer data": {[]string{data("newer", "member.json", `{"format": 99}`)}, `error: DIR/newer/member.json has format 99, this musterd reads 3
hint: use the musterd version that wrote the data directory
`},
		"many wrong settings": {[]string{"--name=", "--data-dir=" + dir, "--corrupt-check-time=-1s", "--election-timeout=100", "--listen-peer-urls=https://127.0.0.1:1"}, `error: --name is empty
hint: set it to the name of this member in --initial-cluster
error: --election-timeout 100ms must be at least five times --heartbeat-interval 100ms
error: --corrupt-check-time -1s is negative
hint: use 0 to disable the check
error: --listen-peer-urls contains https://127.0.0.1:1, but there is no certificate
hint: pass --peer-cert-file and --peer-key-file
`},
	} {
		t.Run(name, func(t *testing.T) {
			err := run(t.Context(), test.args, nil, io.Discard, io.Discard)
			var got strings.Builder
			printErrors(&got, err)
			if diff := cmp.Diff(test.want, strings.ReplaceAll(got.String(), dir, "DIR")); diff != "" {
				t.Errorf("the output differs (-want +got):\n%s", diff)
			}
		})
	}
}

func TestExitCodes(t *testing.T) {
	err := run(context.Background(), []string{"--nmae"}, nil, io.Discard, io.Discard)
	if exitCode(err) != 2 {
		t.Errorf("a mistake on the command line exits with %d (%v)", exitCode(err), err)
	}
	log := filepath.Join(t.TempDir(), "log")
	err = run(context.Background(), []string{"--data-dir", t.TempDir(), "--name=", "--log-outputs", log}, nil, io.Discard, io.Discard)
	if text, readErr := os.ReadFile(log); readErr != nil || !strings.Contains(string(text), `"error":"--name is empty","hint":"set it to`) {
		t.Errorf("the log file has %s (%v)", text, readErr)
	}
	if err == nil || exitCode(err) != 1 {
		t.Errorf("a member that cannot start exits with %d (%v)", exitCode(err), err)
	}
	if !errors.As(usageError{io.EOF}, &usageError{}) || !errors.Is(usageError{io.EOF}, io.EOF) {
		t.Error("a usage error hides its cause")
	}
}

func TestHangingStopEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if closeInTime(func() error { <-t.Context().Done(); return nil }) == nil {
			t.Error("no error")
		}
	})
}
