//go:build clients

package otherclients

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
)

// postgres is a PostgreSQL server under Patroni.
type postgres struct {
	name, dir     string
	api, database string // host:port
	config        string
	patroni       *processes.Process
}

// newPostgres writes Patroni's configuration. PostgreSQL refuses to run as root; root
// starts it as the user that Debian's package has created.
func newPostgres(t *testing.T, c *cluster, name, store string) *postgres {
	t.Helper()
	dir, err := os.MkdirTemp("", "muster-patroni-") // a directory of t is closed to other users
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	p := &postgres{name: name, dir: dir, api: loopback.Address(t), database: loopback.Address(t), config: filepath.Join(dir, "patroni.yml")}
	binaries, err := filepath.Glob("/usr/lib/postgresql/*/bin")
	check(t, err)
	if len(binaries) == 0 {
		t.Fatal("PostgreSQL is not installed: run make test-clients")
	}
	authority, err := os.ReadFile(c.tls.TrustedCAFile)
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, "ca.pem"), authority, 0o600))
	check(t, os.WriteFile(p.config, fmt.Appendf(nil, `scope: demo
name: %[1]s
restapi: {listen: "%[2]s", connect_address: "%[2]s"}
%[3]s: {hosts: [%[4]s], protocol: https, cacert: %[6]s/ca.pem}
bootstrap:
  dcs: {ttl: 20, loop_wait: 1, retry_timeout: 3, postgresql: {use_pg_rewind: true}}
  initdb: [{encoding: UTF8}, {locale: C}, data-checksums]
  pg_hba: [host all all 127.0.0.0/8 trust, host replication all 127.0.0.0/8 trust]
postgresql:
  listen: "%[5]s"
  connect_address: "%[5]s"
  data_dir: %[6]s/data
  bin_dir: %[7]s
  pgpass: %[6]s/pgpass
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
  parameters: {unix_socket_directories: %[6]s}
`, name, p.api, store, strings.Join(c.endpoints(), ", "), p.database, dir, binaries[len(binaries)-1]), 0o600))
	if owner := p.owner(t); owner != nil {
		check(t, filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
			if err != nil {
				return err
			}
			return os.Chown(path, int(owner.Uid), int(owner.Gid))
		}))
	}
	return p
}

// owner is the user to run as, and nil for the present one.
func (p *postgres) owner(t *testing.T) *syscall.Credential {
	t.Helper()
	if os.Getuid() != 0 {
		return nil
	}
	account, err := user.Lookup("postgres")
	check(t, err)
	uid, err := strconv.ParseUint(account.Uid, 10, 32)
	check(t, err)
	gid, err := strconv.ParseUint(account.Gid, 10, 32)
	check(t, err)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

func (p *postgres) start(t *testing.T) {
	t.Helper()
	command := exec.Command("patroni", p.config)
	command.Dir = p.dir
	// Patroni stops PostgreSQL at this signal.
	command.SysProcAttr = &syscall.SysProcAttr{Credential: p.owner(t), Pdeathsig: syscall.SIGTERM}
	t.Cleanup(p.stopDatabase) // runs after the end of Patroni, which would start it again
	p.patroni = processes.Start(t, filepath.Join(p.dir, "patroni.log"), command)
}

// kill ends Patroni and the database at once.
func (p *postgres) kill(t *testing.T) {
	t.Helper()
	p.patroni.Kill()
	p.stopDatabase()
}

// stopDatabase kills the process in the first line of postmaster.pid, unless the file is an
// old one: PostgreSQL works in its data directory. The others of the server end with it.
func (p *postgres) stopDatabase() {
	data := filepath.Join(p.dir, "data")
	text, err := os.ReadFile(filepath.Join(data, "postmaster.pid"))
	if err != nil {
		return
	}
	first, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(first)
	if place, _ := os.Readlink(filepath.Join("/proc", first, "cwd")); err == nil && place == data {
		_ = syscall.Kill(pid, syscall.SIGKILL) //nolint:forbidigo // /proc has no process 0
	}
}

// query returns the rows.
func (p *postgres) query(t *testing.T, statement string) (string, error) {
	t.Helper()
	host, port, err := net.SplitHostPort(p.database)
	check(t, err)
	output, err := exec.CommandContext(t.Context(), "psql", "-XAt", "-h", host, "-p", port, "-U", "postgres", "-c", statement, "postgres").Output()
	return strings.TrimSpace(string(output)), err
}

// write repeats a statement until it succeeds: a new primary refuses changes at first.
func (p *postgres) write(t *testing.T, statement string) {
	t.Helper()
	wait.Eventually(t, p.name+" accepts "+statement, func() bool {
		_, err := p.query(t, statement)
		return err == nil
	})
}

func (p *postgres) awaitAnswer(t *testing.T, statement, want string) {
	t.Helper()
	wait.Eventually(t, fmt.Sprintf("%s answers %s with %s", p.name, statement, want), func() bool {
		answer, err := p.query(t, statement)
		return err == nil && answer == want
	})
}

// control runs patronictl.
func (p *postgres) control(t *testing.T, arguments ...string) string {
	t.Helper()
	var complaints strings.Builder
	command := exec.CommandContext(t.Context(), "patronictl", append([]string{"-c", p.config}, arguments...)...)
	command.Stderr = &complaints
	output, err := command.Output()
	if err != nil {
		t.Fatalf("patronictl %q: %v\n%s%s", arguments, err, output, complaints.String())
	}
	return string(output)
}
