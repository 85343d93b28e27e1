package serverflag

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/provision/test/support/testenv"
)

// TestChecksAreMusterds compares the answers with those of musterd itself.
func TestChecksAreMusterds(t *testing.T) {
	// go test caches a result until a file changes that the test has looked at.
	for _, dir := range []string{"../../../cmd/musterd", "../../../kvserver"} {
		if err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err == nil {
				_, err = os.Stat(path)
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	program := testenv.Program(t, "musterd")
	t.Run("values", func(t *testing.T) { compareValues(t, program) })
	t.Run("contradictions", func(t *testing.T) { compareContradictions(t, program) })
	t.Run("contradictions with certificates", func(t *testing.T) { compareWithCertificates(t, program) })
}

// serverSays starts musterd with settings that it refuses in any case.
func serverSays(t *testing.T, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = t.TempDir()
	out, err := cmd.CombinedOutput()
	if err == nil || ctx.Err() != nil {
		t.Fatalf("musterd %q has started", args)
	}
	return string(out)
}

// compareValues gives every flag values of every type, to Check and to musterd.
func compareValues(t *testing.T, program string) {
	help, err := exec.Command(program, "--help").Output()
	if err != nil {
		t.Fatal(err)
	}
	names := slices.Collect(maps.Keys(table()))
	for _, m := range regexp.MustCompile(`(?m)^  --(\S+) '|Old name: --(\S+)\.$`).FindAllStringSubmatch(string(help), -1) {
		names = append(names, m[1]+m[2])
	}
	slices.Sort(names)
	names = slices.Compact(names)
	values := []string{
		"", "true", "false", "T", "maybe", "0", "1", "-1", "+1", "0x7", "0b1", "1_000", "1.5", "1e3", " 1", "2147483647", "2147483648", "4294967295", "4294967296",
		"9223372036854775807", "9223372036854775808", "18446744073709551615", "18446744073709551616", "5s", "-5s", "1h30m", "1d", "5 s",
		"new", "existing", "exit", "proxy", "off", "on", "readonly", "TLS1.1", "TLS1.2", "TLS1.3", "debug", "DEBUG", "warning", "basic", "extensive", "zap", "capnslog", "json", "console",
		"array", "map", "periodic", "revision", "gone", "not-yet", "write-only-drop-data", "http://127.0.0.1:1", "https://h:1,http://g:2", "localhost:1", "http://h", "http://h:1/path", "unix://h:1", "ftp://h:1", "http://h:1,",
		"InitialCorruptCheck=true", "InitialCorruptCheck", "NoSuch=true", "LeaseCheckpointPersist=true", "LeaseCheckpointPersist=true,LeaseCheckpoint=true", "AllAlpha=true",
	}
	// musterd reads all settings of a file and refuses each bad one with its line. The
	// last line is always refused, so that no server starts.
	var file strings.Builder
	for _, name := range names {
		for _, value := range values {
			fmt.Fprintf(&file, "%q: %q\n", name, value)
		}
	}
	file.WriteString("no-such-flag: true\n")
	path := filepath.Join(t.TempDir(), "flags.yaml")
	if err := os.WriteFile(path, []byte(file.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	refused := map[int]string{}
	for _, m := range regexp.MustCompile(`(?m)flags\.yaml:(\d+): (.*)$`).FindAllStringSubmatch(serverSays(t, program, "--config-file", path), -1) {
		line, err := strconv.Atoi(m[1])
		if err != nil {
			t.Fatal(err)
		}
		refused[line-1] = m[2]
	}
	if len(names) < 170 || refused[len(names)*len(values)] == "" {
		t.Fatalf("%d names, and %d refused lines", len(names), len(refused))
	}
	for i, name := range names {
		for j, value := range values {
			problem, bad := Check(name, value)
			if reason, refuses := refused[i*len(values)+j]; refuses != bad {
				t.Errorf("--%s=%s: musterd refuses it: %v (%s), Check: %v (%+v)", name, value, refuses, reason, bad, problem)
			}
		}
	}
}

// compareContradictions has what cannot be decided for one flag alone.
func compareContradictions(t *testing.T, program string) {
	const always = "--name is empty" // which musterd reports with everything else
	for _, flags := range []string{
		"heartbeat-interval=200", "heartbeat-interval=201", "heartbeat-interval=201 election-timeout=1005", "heartbeat-interval=201 election-timeout=1004",
		"heartbeat-interval=9", "heartbeat-interval=10 election-timeout=50", "election-timeout=50000", "election-timeout=50001", "election-timeout=499",
		"bcrypt-cost=3", "bcrypt-cost=4", "bcrypt-cost=31", "bcrypt-cost=32",
		"corrupt-check-time=-1s", "corrupt-check-time=0s", "experimental-corrupt-check-time=-1s", "compact-hash-check-time=0s", "compact-hash-check-time=1s", "auth-token-ttl=0",
		"auto-compaction-retention=1", "auto-compaction-retention=30m", "auto-compaction-retention=1d", "auto-compaction-retention=", "auto-compaction-retention=-1", "auto-compaction-retention=1ms",
		"auto-compaction-retention=876000", "auto-compaction-retention=876001", "auto-compaction-retention=1000000 auto-compaction-mode=revision", "auto-compaction-retention=1ms auto-compaction-mode=revision",
		"listen-client-http-urls=https://10.0.0.1:1 cert-file=c key-file=k", "listen-client-http-urls=unix://a:1",
		"log-outputs=stdout,stderr", "log-outputs=default,stderr", "log-outputs=default", "log-outputs=stdout,systemd/journal", "log-outputs=stderr,stderr",
		"enable-log-rotation=true", "enable-log-rotation=true log-outputs=a,b", "enable-log-rotation=true log-outputs=a", "enable-log-rotation=true log-outputs=a,stderr", "enable-log-rotation=true log-outputs=systemd/journal",
		"enable-log-rotation=true log-outputs=a log-rotation-config-json={", `enable-log-rotation=true log-outputs=a log-rotation-config-json={"maxsize":"x"}`, "log-rotation-config-json={",
	} {
		t.Run(flags, func(t *testing.T) {
			given, args := map[string]string{}, []string{"--name="}
			for word := range strings.FieldsSeq(flags) {
				name, value, _ := strings.Cut(word, "=")
				given[name], args = value, append(args, "--"+word)
				if problem, bad := Check(name, value); bad {
					t.Fatalf("Check refuses it: %+v", problem)
				}
			}
			var complaints []string
			for line := range strings.Lines(serverSays(t, program, args...)) {
				isHint, isLog := strings.HasPrefix(strings.TrimSpace(line), "hint: "), strings.HasPrefix(line, "{")
				if !strings.Contains(line, always) && !isHint && !isLog {
					complaints = append(complaints, line)
				}
			}
			if problems := Contradictions(given); len(problems) != len(complaints) {
				t.Errorf("musterd complains:\n%s\nContradictions: %+v", strings.Join(complaints, ""), problems)
			}
		})
	}
}

// compareWithCertificates has what musterd finds when it reads certificates.
func compareWithCertificates(t *testing.T, program string) {
	for _, flags := range []string{
		"tls-min-version=TLS1.3 tls-max-version=TLS1.2", "cipher-suites=TLS_NO_SUCH", "cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256 tls-min-version=TLS1.3",
		"peer-cert-allowed-cn=a peer-cert-allowed-hostname=b", "auth-token=jvt", "auth-token=simple,a", "auth-token=jwt,a=b,a=c",
	} {
		t.Run(flags, func(t *testing.T) {
			given := map[string]string{}
			args := []string{"--auto-tls", "--peer-auto-tls", "--data-dir=data", "--listen-peer-urls=https://127.0.0.1:0", "--listen-client-urls=https://127.0.0.1:0",
				"--advertise-client-urls=https://127.0.0.1:1", "--initial-advertise-peer-urls=https://127.0.0.1:2", "--initial-cluster=default=https://127.0.0.1:2"}
			for word := range strings.FieldsSeq(flags) {
				name, value, _ := strings.Cut(word, "=")
				given[name], args = value, append(args, "--"+word)
			}
			serverSays(t, program, args...)
			if problems := Contradictions(given); len(problems) != 1 {
				t.Errorf("problems %+v, want one", problems)
			}
		})
	}
}

// TestUnprotectedURL has what musterd accepts, and no cluster of muster should have.
func TestUnprotectedURL(t *testing.T) {
	if problems := Contradictions(map[string]string{"listen-client-http-urls": "https://10.0.0.1:1,http://0.0.0.0:2"}); len(problems) != 1 || !strings.Contains(problems[0].Text, "without a certificate") {
		t.Errorf("problems %+v", problems)
	}
}
