// Package test runs muster as an operator does: in scripts, on a terminal and against simulated hosts.
package test

import (
	"context"
	"flag"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/rogpeppe/go-internal/testscript"

	"muster/cmd/muster/internal/rootcmd"
	"muster/cmd/muster/internal/ui/errortext"
)

func TestMain(m *testing.M) {
	// These tests mostly wait, for elections and restarts.
	if err := flag.Set("test.parallel", strconv.Itoa(3*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	testscript.Main(m, map[string]func(){"muster": func() { os.Exit(rootcmd.Main()) }})
}

// TestScripts runs the command line as an operator would, errors and exit
// codes included. UPDATE_SCRIPTS=1 rewrites the expected output.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir:           "testdata/script",
		UpdateScripts: os.Getenv("UPDATE_SCRIPTS") != "",
		Cmds:          map[string]func(*testscript.TestScript, bool, []string){"age-key": newAgeKey, "exits": exits, "poll": poll, "programs": addPrograms, "s3": startS3, "until": until},
		Setup:         withCheckout,
	})
}

// withCheckout sets CHECKOUT, from which muster builds the programs, and the caches
// of Go.
func withCheckout(env *testscript.Env) error {
	root, err := filepath.Abs("../../..")
	if err != nil {
		return err
	}
	env.Setenv("CHECKOUT", root)
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	env.Setenv("XDG_CACHE_HOME", cache)
	for _, name := range []string{"GOPATH", "GOMODCACHE", "GOCACHE", "GOPROXY", "GOFLAGS"} {
		value, err := exec.Command("go", "env", name).Output()
		if err != nil {
			return err
		}
		env.Setenv(name, strings.TrimSpace(string(value)))
	}
	return nil
}

// poll waits until a file exists: poll FILE.
func poll(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: poll FILE")
	}
	deadline := time.Now().Add(30 * time.Second)
	for {
		_, err := os.Stat(ts.MkAbs(args[0]))
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			ts.Fatalf("waited too long: %v", err)
		}
		<-time.After(20 * time.Millisecond)
	}
}

// until repeats a command until its output matches: until PATTERN COMMAND ARGS...
func until(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: until PATTERN COMMAND ARGS...")
	}
	for deadline := time.Now().Add(time.Minute); ; <-time.After(100 * time.Millisecond) {
		err := ts.Exec(args[1], args[2:]...)
		if regexp.MustCompile("(?m)" + args[0]).MatchString(ts.ReadFile("stdout")) {
			return
		}
		if time.Now().After(deadline) {
			ts.Fatalf("waited too long: %v\n%s%s", err, ts.ReadFile("stdout"), ts.ReadFile("stderr"))
		}
	}
}

// startS3 starts an S3 store with the bucket backups, whose URL is in the variable S3.
func startS3(ts *testscript.TestScript, _ bool, _ []string) {
	store := s3mem.New()
	ts.Check(store.CreateBucket("backups"))
	server := httptest.NewServer(gofakes3.New(store).Server())
	ts.Defer(server.Close)
	ts.Setenv("S3", server.URL)
}

// newAgeKey writes an age identity to a file. Its public key is in the variable RECIPIENT.
func newAgeKey(ts *testscript.TestScript, _ bool, args []string) {
	key, err := age.GenerateX25519Identity()
	ts.Check(err)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(key.String()+"\n"), 0o600))
	ts.Setenv("RECIPIENT", key.Recipient().String())
}

// exits runs a command and checks its exit code: exits CODE COMMAND ARGS...
// A command cannot tell 1 from 2 with testscript's own "! exec".
func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND ARGS...")
	}
	ts.Check(ts.Exec("sh", append([]string{"-c", `code=$1; shift; "$@"; test $? -eq $code`, "exits"}, args...)...))
}

// TestRunIsSelfContained checks that Run touches neither os.Args nor the
// process's streams, so that other programs and tests can call it.
func TestRunIsSelfContained(t *testing.T) {
	var out, errs collected
	if code := rootcmd.Run(context.Background(), []string{"version"}, nil, &out, &errs); code != errortext.ExitOK {
		t.Errorf("exit code %d, %s", code, errs)
	}
	if len(out) == 0 || len(errs) > 0 {
		t.Errorf("standard output %q, error output %q", out, errs)
	}
}

type collected []byte

func (w *collected) Write(p []byte) (int, error) { *w = append(*w, p...); return len(p), nil }
