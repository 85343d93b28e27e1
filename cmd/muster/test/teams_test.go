package test

import (
	"crypto/ed25519"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/crypto/ssh"

	"muster/kvserver/test/support/manual"
	"muster/kvserver/test/support/tier"
	"muster/kvserver/test/support/wait"
	"muster/provision/archive"
	"muster/provision/inventory"
	"muster/provision/simulated"
)

// team is the people of docs/security.md. Each has a home directory with a clone of one repository.
type team struct {
	t     *testing.T
	dir   string
	hosts *simulated.Cluster
	// variables are those that only one person has.
	variables map[string][]string
}

func (w *team) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *team) write(name, text string, mode os.FileMode) {
	w.t.Helper()
	path := filepath.Join(w.dir, name)
	w.must(os.MkdirAll(filepath.Dir(path), 0o700))
	w.must(os.WriteFile(path, []byte(text), mode))
}

// run runs a line of the shell in the clone of a person.
func (w *team) run(who, line string) (string, error) {
	cmd := exec.CommandContext(w.t.Context(), "sh", "-c", line)
	cmd.Dir = filepath.Join(w.dir, who, "infra")
	cmd.Env = append([]string{
		"HOME=" + filepath.Join(w.dir, who), "PATH=" + filepath.Join(w.dir, "bin") + ":" + os.Getenv("PATH"),
		"ARTIFACTS=" + w.dir, "TMPDIR=" + filepath.Join(w.dir, "tmp"), "GIT_CONFIG_NOSYSTEM=1",
	}, w.variables[who]...)
	output, err := cmd.CombinedOutput()
	return string(output), err
}

func (w *team) shell(s manual.Step) (output string, code int) {
	output, err := w.run(s.Who, s.Command)
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		return output, exit.ExitCode()
	}
	w.must(err)
	return output, 0
}

// expect runs a step that is not on the page.
func (w *team) expect(who, line string, lines ...string) {
	w.t.Helper()
	manual.Step{Who: who, Command: line, Output: strings.Join(lines, "\n")}.Run(w.t, w.shell)
}

// sshKey writes a private key and its public key, which it returns.
func (w *team) sshKey(name, comment, passphrase string) string {
	public, private, err := ed25519.GenerateKey(nil)
	w.must(err)
	block, err := ssh.MarshalPrivateKey(private, "")
	if passphrase != "" {
		block, err = ssh.MarshalPrivateKeyWithPassphrase(private, "", []byte(passphrase))
	}
	w.must(err)
	key, err := ssh.NewPublicKey(public)
	w.must(err)
	line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key))) + " " + comment
	w.write(name, string(pem.EncodeToMemory(block)), 0o600)
	w.write(name+".pub", line+"\n", 0o600)
	return line
}

// newMachines destroys the hosts, starts others, and has terraform print them.
func (w *team) newMachines(count int) {
	dir := filepath.Join(w.dir, "machines")
	if w.hosts != nil {
		w.must(w.hosts.Close())
		w.must(os.RemoveAll(dir))
	}
	var err error
	w.hosts, err = simulated.StartCluster(simulated.ClusterOptions{Dir: dir, Hosts: count})
	w.must(err)
	var controllers []inventory.Host
	for _, h := range w.hosts.Hosts {
		p := h.Ports()
		controllers = append(controllers, inventory.Host{
			Name: h.Name(), Address: h.Address(), SSH: inventory.SSH{Port: p.SSH, HostKey: h.Fingerprint()},
			Server: inventory.Server{ClientPort: p.Client, PeerPort: p.Peer, MetricsPort: p.Metrics},
		})
	}
	output, err := json.Marshal(controllers)
	w.must(err)
	w.write("bin/terraform", fmt.Sprintf("#!/bin/sh\ntest \"$*\" = 'output -json controllers' && echo '%s'\n", output), 0o700)
}

// newTeam prepares what the page takes for granted, and gives Alice the inventory of the page.
func newTeam(t *testing.T, inventoryText string) *team {
	programs := mustPrepare(t, launchers)
	w := &team{t: t, dir: t.TempDir()}
	w.newMachines(3)
	t.Cleanup(func() {
		if err := w.hosts.Close(); err != nil {
			t.Error(err)
		}
	})
	muster, err := exec.LookPath("muster")
	w.must(err)
	w.must(os.Link(muster, filepath.Join(w.dir, "bin/muster")))
	for _, name := range []string{"musterd", "musterctl"} {
		w.must(os.Symlink(filepath.Join(programs, name), filepath.Join(w.dir, "bin", name)))
	}
	bucket := s3mem.New()
	w.must(bucket.CreateBucket("backups"))
	store := httptest.NewServer(gofakes3.New(bucket).Server())
	t.Cleanup(store.Close)

	w.must(os.Mkdir(filepath.Join(w.dir, "tmp"), 0o700))
	for _, who := range []string{"alice", "bob", "plan-job", "apply-job", "rescue"} {
		w.write(who+"/.ssh/config", "IdentityFile "+filepath.Join(w.dir, "machines/id_ed25519")+"\n", 0o600)
		w.write(who+"/.gitconfig", fmt.Sprintf("[user]\nname = %s\nemail = %[1]s@example.com\n[init]\ndefaultBranch = main\n[core]\nautocrlf = %t\n", who, who == "bob"), 0o600)
		w.must(os.Mkdir(filepath.Join(w.dir, who, "infra"), 0o700))
		w.expect(who, "git init --quiet --bare ../../origin && git clone --quiet ../../origin .")
	}
	for _, who := range []string{"alice", "rescue"} {
		w.write(who+"/.aws/credentials", "[default]\naws_access_key_id = team\naws_secret_access_key = bucket-secret\n", 0o600)
	}
	safe, err := age.GenerateX25519Identity()
	w.must(err)
	w.write("rescue/safe.txt", safe.String()+"\n", 0o600)
	w.sshKey("bob/.ssh/id_ed25519", "bob", "correct horse")
	pipeline := []string{"MUSTER_CA_IDENTITY=" + filepath.Join(w.dir, "pipeline-key")}
	w.variables = map[string][]string{"bob": {"MUSTER_CA_IDENTITY_PASSPHRASE=correct horse"}, "plan-job": pipeline, "apply-job": pipeline}
	w.write("alice/infra/muster.yaml", "practice: true\n"+strings.NewReplacer(
		"https://s3.example.com", store.URL,
		"age1...safe", safe.Recipient().String(),
		"ssh-ed25519 AAAA...alice", w.sshKey("alice/.ssh/id_ed25519", "alice", ""),
		"ssh-ed25519 AAAA...pipeline", w.sshKey("pipeline-key", "pipeline", ""),
	).Replace(inventoryText), 0o600)
	return w
}

func TestTeamsPage(t *testing.T) {
	t.Parallel()
	tier.Shard(t)
	page := manual.Read(t, "../../../docs/security.md")
	w := newTeam(t, page.File("yaml", ""))
	// make test-manual moves the cluster, on real hosts.
	sessions := slices.DeleteFunc(page.Blocks,
		func(b *manual.Block) bool { return b.Language != "console" || b.Heading == "Move to new machines" })
	for i, session := range sessions {
		if i == len(sessions)-1 {
			w.checkMissingSecrets()
			w.loseEverything()
		}
		if who := session.Steps()[0].Who; strings.HasSuffix(who, "-job") {
			w.expect(who, "find . -mindepth 1 -delete && git clone --quiet ../../origin .")
		}
		for _, step := range session.Steps() {
			step.Run(t, w.shell)
		}
	}
	w.expect("rescue", `git add --all && test -z "$(git status --porcelain)" && git ls-files`, "prod-pki/ca.key.age")
	w.expect("rescue", `! git cat-file --batch-all-objects --batch | grep -aE 'PRIVATE KEY|AGE-SECRET-KEY|bucket-secret'`)
	w.expect("rescue", `! grep -rl 'PRIVATE KEY' prod-pki "$TMPDIR"`)
}

// checkMissingSecrets uses Bob, who was removed and has no keys of the bucket, and the pipeline.
func (w *team) checkMissingSecrets() {
	w.expect("bob", "muster validate", "warning: ...backup.credentials: ...no such file or directory")
	w.expect("bob", "muster exec controller-0 -- true")
	w.expect("bob", "muster backup list",
		"error: the list lacks the backups in s3://backups/prod: reading s3://backups/prod needs the S3 credentials: ...",
		"hint: get the keys ...")
	for _, command := range []string{"apply --yes", "certs rotate-ca --yes", "certs recover", "certs export --client app ../out", "reset --yes", "recover"} {
		w.expect("bob", "muster "+command, "error: decrypt ...: no identity in ... is among its recipients", "hint: pass the private key ...")
	}
	w.expect("bob", "MUSTER_CA_IDENTITY=lost muster apply --yes", "error: decrypt ...: read the identity lost: no such file or directory")
	w.expect("bob", `test -z "$(git status --porcelain)"`)

	w.expect("plan-job", "git pull && sed -i '/ pipeline$/d' muster.yaml && muster apply --yes", "error: ...pki.recipients would lock you out of ...")
	w.expect("plan-job", "git checkout . && sed -i '/ alice$/d' muster.yaml && muster certs rotate-ca --yes", "error: ...not yet encrypted for the pki.recipients of the inventory")
	w.expect("plan-job", `git checkout muster.yaml && test -z "$(git status --porcelain)" && muster plan`, "cluster prod: nothing to do")
}

// loseEverything waits until the continuous backup has the data.
func (w *team) loseEverything() {
	decode := func(line string, into any) {
		output, err := w.run("alice", line+" 2>/dev/null")
		w.must(errors.Join(err, json.Unmarshal([]byte(output), into)))
	}
	var written pb.RangeResponse
	decode("muster ctl -- get greeting -w json", &written)
	wait.Eventually(w.t, "the continuous backup has the key", func() bool {
		var list struct{ Continuous []archive.Span }
		decode("muster backup list -o json", &list)
		return slices.ContainsFunc(list.Continuous, func(s archive.Span) bool { return s.Revision >= written.Kvs[0].ModRevision })
	})
	w.must(os.RemoveAll(filepath.Join(w.dir, "alice")))
	w.newMachines(1)
	w.expect("plan-job", `sed -i "s|^controllers:.*|controllers: $(terraform output -json controllers)|" muster.yaml &&
! muster apply --yes`, "...this host needs the keys of the continuous backup: ...")
}
