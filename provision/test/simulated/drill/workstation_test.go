//go:build linux

package drill

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/provision/internal/engine"
	"muster/provision/test/support/testenv"
)

const clusterName = "drill"

// workstation is the directory in which muster runs.
type workstation struct {
	dir   string
	login ssh.PublicKey
	// snapshotCount is a setting of the members that the operator changes.
	snapshotCount int
	// pkiMissing is set while the certificate directory is not the current one. pkiCopy is where
	// that one is; empty if it is lost.
	pkiMissing bool
	pkiCopy    string
}

func (w *workstation) pki() string { return filepath.Join(w.dir, clusterName+"-pki") }

func (w *workstation) backups() string { return filepath.Join(w.dir, clusterName+"-backups") }

func (w *workstation) snapshots() []string {
	files, _ := filepath.Glob(filepath.Join(w.backups(), "*.db"))
	return files
}

// createWorkstation keeps the keys outside the directory, which can be lost.
func (e *episode) createWorkstation() {
	public, private, err := ed25519.GenerateKey(nil)
	e.must(err)
	block, err := ssh.MarshalPrivateKey(private, "")
	e.must(err)
	e.workstation = workstation{dir: filepath.Join(e.dir, "workstation"), snapshotCount: 10000}
	e.workstation.login, err = ssh.NewPublicKey(public)
	e.must(errors.Join(err,
		os.WriteFile(filepath.Join(e.dir, "id_ed25519"), pem.EncodeToMemory(block), 0o600),
		os.WriteFile(e.storeKeys(), []byte("[default]\naws_access_key_id = drill\naws_secret_access_key = drill-secret\n"), 0o600),
		os.Mkdir(filepath.Join(e.dir, "tmp"), 0o700),
	))
}

func (e *episode) storeKeys() string { return filepath.Join(e.dir, "s3-keys") }

const quota = 1 << 20

// writeInventory lists the present machines, and gives the client their addresses.
func (e *episode) writeInventory() {
	e.writeInventoryOf(e.workstation.inventory(), e.machines)
	e.client.use(e.machines)
}

func (w *workstation) inventory() string { return filepath.Join(w.dir, "muster.yaml") }

// edit replaces a text in an inventory.
func (e *episode) edit(file, old, text string) {
	content, err := os.ReadFile(file)
	e.must(errors.Join(err, os.WriteFile(file, bytes.Replace(content, []byte(old), []byte(text), 1), 0o600)))
}

func (e *episode) writeInventoryOf(file string, machines []*machine) {
	var b bytes.Buffer
	fmt.Fprintf(&b, "cluster: %s\npractice: true\nheal: true\nssh: {user: root, identityFile: ../id_ed25519}\n", clusterName)
	fmt.Fprintf(&b, "server:\n  dataDir: %s\n  flags:\n    snapshot-count: %d\n", e.dataDir, e.workstation.snapshotCount)
	if e.has(quotaFull) {
		fmt.Fprintf(&b, "    quota-backend-bytes: %d\n", quota)
	}
	if e.etcd {
		fmt.Fprintf(&b, "  binary: %s\n", e.programs.etcd)
	}
	var backup []string
	if e.continuous {
		backup = append(backup, fmt.Sprintf("to: %q, endpoint: %q, credentials: %q, every: 1s", place, e.store.url, e.storeKeys()))
	}
	if e.scheduled {
		backup = append(backup, "schedule: weekly")
	}
	if backup != nil {
		fmt.Fprintf(&b, "backup: {%s}\n", strings.Join(backup, ", "))
	}
	b.WriteString("controllers:\n")
	for _, m := range machines {
		fmt.Fprintf(&b, "  - {name: %s, address: %s, ssh: {port: %d, hostKey: %q}, server: {clientPort: %d, peerPort: %d, metricsPort: %d}}\n",
			m.name, m.listed, m.ports.SSH, m.hostKey, m.ports.Client, m.ports.Peer, m.ports.Metrics)
	}
	e.must(os.MkdirAll(filepath.Dir(file), 0o700))
	e.must(os.WriteFile(file, b.Bytes(), 0o600))
}

// result is how a command has ended.
type result struct {
	code   int
	killed bool
	// uncommitted says that the job has not pushed, and lostCertificates that it has changed some.
	uncommitted, lostCertificates bool
	// changes counts those on hosts.
	changes int
	stdout  []byte
	// text is both outputs.
	text string
}

// problem returns the error and the hints.
func (r result) problem() string {
	return strings.Join(regexp.MustCompile(`(?m)(^error|hint): .*`).FindAllString(r.text, 3), "; ")
}

// commandLimit is far above the timeouts of muster, and above a rolling restart over the slow link.
const commandLimit = 10 * time.Minute

// run runs a program on the workstation. It is killed after some changes, unless killAfter is 0.
func (e *episode) run(killAfter int, program string, args ...string) result {
	ctx, kill := context.WithTimeout(e.t.Context(), commandLimit)
	defer kill()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = e.workstation.dir
	cmd.Env = []string{"HOME=" + cmd.Dir, "TMPDIR=" + filepath.Join(e.dir, "tmp"), "PATH=" + filepath.Dir(e.programs.muster), "TZ=UTC", "NO_COLOR=1"}
	cmd.Env = append(cmd.Env, strings.Fields(testenv.Thrifty)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	var stdout bytes.Buffer
	both := &bothOutputs{}
	cmd.Stdout, cmd.Stderr = io.MultiWriter(&stdout, both), both
	events, sink, err := os.Pipe()
	e.must(err)
	defer events.Close()
	if program == e.programs.muster {
		cmd.Args, cmd.ExtraFiles = slices.Insert(cmd.Args, 1, "--events=/dev/fd/3"), []*os.File{sink}
	}
	began := time.Now()
	err = cmd.Start()
	sink.Close()
	e.must(err)
	changes := countChanges(events, args[0], killAfter, kill)
	if err := cmd.Wait(); cmd.ProcessState == nil {
		e.must(err)
	}
	r := result{code: cmd.ProcessState.ExitCode(), changes: changes, stdout: stdout.Bytes(), text: both.text.String()}
	r.killed = r.code < 0
	if strings.Contains(r.text, "error: the command has done its work") { // the operator goes on with the next problem of status
		r.code = 0
	}
	e.noteWayBack(r.text)
	fmt.Fprintf(&e.transcript, "$ %s %s\n%s[exit %d after %v]\n", filepath.Base(program), strings.Join(args, " "), r.text, r.code, time.Since(began).Round(time.Millisecond))
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		e.fail(noWayOut, "%s %s has not ended within %v", filepath.Base(program), strings.Join(args, " "), commandLimit)
	}
	return r
}

func (e *episode) muster(args ...string) result { return e.run(0, e.programs.muster, args...) }

func (e *episode) mustRun(args ...string) {
	e.note("muster %s", strings.Join(args, " "))
	if r := e.inJob(e.setupJob(), func() result { return e.muster(args...) }); r.code != 0 {
		e.fail(brokenDrill, "%s", r.problem())
	}
}

// mustApply lets a job try a change of the inventory first, which may not commit.
func (e *episode) mustApply() {
	if e.jobs != nil {
		e.command("apply")
	}
	e.mustRun("apply", "--yes")
}

// bothOutputs collects the text of a command.
type bothOutputs struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *bothOutputs) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

// countChanges returns how many changes of hosts the events have, and calls kill at number killAfter.
func countChanges(events io.Reader, command string, killAfter int, kill func()) (count int) {
	for lines := json.NewDecoder(events); ; {
		var c change
		if lines.Decode(&c) != nil {
			return count
		}
		// apply begins with so many routine changes that no kill would come after them.
		routine := command == "apply" && engine.Event{Step: c.Step}.Display().Routine
		if c.Kind == "changed" && c.Host != "" && !routine {
			if count++; count == killAfter {
				kill()
			}
		}
	}
}
