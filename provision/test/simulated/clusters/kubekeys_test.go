package clusters

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"muster/pki"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/workstation/kubekeys"
	"muster/provision/snapshot"
)

const encryptionSecret = "c2VjcmV0IG9mIHRoaXJ0eS10d28gYnl0ZXMuLi4uLi4="

// apiServer is the entry of a kube-apiserver in /proc of a simulated host.
type apiServer struct {
	*lab
	host int
}

func (a apiServer) write(name, content string) {
	a.t.Helper()
	file := a.hosts[a.host].Path("/proc/7/" + name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(content), 0o644)); err != nil {
		a.t.Fatal(err)
	}
}

func (a apiServer) start(group, uid string) {
	a.t.Helper()
	a.write("../stat", "btime 4000000000\n")
	a.write("comm", "kube-apiserver\n")
	a.write("stat", "7 (x)"+strings.Repeat(" 0", 30))
	a.write("cgroup", "0::"+group+"\n")
	a.write("status", "Uid:\t"+uid+"\t0\t0\t0\n")
	a.write("cmdline", strings.Join([]string{
		"kube-apiserver", "--secure-port=0", "--etcd-servers=" + a.cluster.Hosts[0].ClientURL(), "--client-ca-file=/ca.crt",
		"--service-account-signing-key-file=/sa.key", "--service-account-key-file=/sa.key", "--encryption-provider-config", "/encryption.yaml",
	}, "\x00"))
}

// install gives the process new keys, and returns the key of its CA.
func (a apiServer) install() string {
	a.t.Helper()
	dir, spec := a.t.TempDir(), desired.Certificates(a.cluster)
	spec.Recipients = nil
	bundle, _, err := pki.Open(dir, pki.Keys{}).Ensure(a.context(), spec)
	key, unread := os.ReadFile(filepath.Join(dir, "ca.key"))
	if err := errors.Join(err, unread); err != nil {
		a.t.Fatal(err)
	}
	a.write("root/ca.crt", string(bundle.CA))
	a.write("root/ca.key", string(key))
	a.write("root/sa.key", string(bundle.HealthcheckClient.Key))
	a.encrypt("old")
	return string(key)
}

func (a apiServer) encrypt(name string) {
	a.write("root/encryption.yaml", "kind: EncryptionConfiguration\nresources: [{resources: [secrets], providers: [{kms: {name: "+name+"}}, {aesgcm: {keys: [{name: "+name+", secret: "+encryptionSecret+"}]}}]}]\n")
}

// newAPIServer returns a cluster of one member, with a second machine for the kube-apiserver.
func newAPIServer(t *testing.T) apiServer {
	a := apiServer{newLab(t, 2), 1}
	a.describe("saveKeys: true, ", "")
	return a
}

func (a apiServer) describe(setting, more string) {
	h := a.hosts[a.host]
	a.loadHosts(fmt.Sprintf("%skubernetes: {%sapiservers: [{name: cp, address: 127.0.0.1, ssh: {port: %d, hostKey: %q}}]}\n", more, setting, h.Ports().SSH, h.Fingerprint()), a.hosts[0])
}

// statusSays expects a text in the findings about keys, or no such finding.
func (a apiServer) statusSays(want string) {
	a.t.Helper()
	status, err := provision.GetStatus(a.context(), a.cluster, a.opts)
	if err != nil {
		a.fatal(err)
	}
	about := slices.DeleteFunc(status.Findings, func(f provision.Finding) bool { return !strings.Contains(f.What, " keys ") })
	if got := fmt.Sprint(about); !strings.Contains(got, want) || want == "" && len(about) > 0 {
		a.t.Errorf("the findings are %s, want %q", got, want)
	}
}

func (a apiServer) savedCAKey() string {
	a.t.Helper()
	saved, err := kubekeys.Load(provision.Certificates(a.cluster, a.opts), a.cluster)
	if err != nil {
		a.t.Fatal(err)
	}
	return string(saved.Current[kubekeys.CAKey])
}

func TestKeysOfAnUnlistedAPIServerOnAControllerAreSaved(t *testing.T) {
	t.Parallel()
	a := apiServer{newLab(t, 1), 0}
	a.mustApply()
	a.start("/system.slice/kube-apiserver.service", "998")
	key := a.install()
	for _, want := range []int{1, 0} {
		if changes := a.mustApply().Changes; changes != want || a.savedCAKey() != key {
			t.Fatalf("%d changes, want %d: %q", changes, want, a.events.texts(engine.Changed))
		}
	}
}

func TestKeysOfKubernetesAreSaved(t *testing.T) {
	t.Parallel()
	a := newAPIServer(t)
	var log bytes.Buffer
	a.opts.Log = slog.New(slog.NewJSONHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	a.describe("", "")
	isOpen := func(f provision.Finding) bool { return f.Code == "no-kubernetes-keys" }
	if open := a.mustApply().Open; !slices.ContainsFunc(open, isOpen) || !slices.ContainsFunc(a.doctor().Warnings, isOpen) {
		t.Errorf("apply or doctor lacks the open point: %+v", open)
	}
	a.start("/system.slice/kube-apiserver.service", "998")
	key := a.install()
	a.describe("saveKeys: false, ", "")
	if a.mustApply(); kubekeys.Exist(a.cluster) {
		t.Fatal("the keys were saved against the user's choice")
	}

	a.describe("", "")
	a.statusSays("are not saved yet")
	for _, want := range []int{1, 0} {
		if changes := a.mustApply().Changes; changes != want || a.savedCAKey() != key {
			t.Fatalf("%d changes, want %d: %q", changes, want, a.events.texts(engine.Changed))
		}
	}
	a.statusSays("")
	if warnings := a.doctor().Warnings; slices.ContainsFunc(warnings, isOpen) {
		t.Errorf("doctor warns: %+v", warnings)
	}

	// The saved version and the new one are encrypted for a further recipient.
	other, _ := age.GenerateX25519Identity()
	a.describe("saveKeys: true, ", a.recipients(other.Recipient().String()))
	a.encrypt("new")
	a.statusSays("differ from the saved ones (encryption.yaml)")
	a.mustApply()
	files, _ := filepath.Glob(filepath.Join(a.cluster.PKI.Dir, "kubernetes/test/*"))
	if len(files) != 2 || slices.ContainsFunc(files, func(name string) bool { return !strings.HasSuffix(name, ".key.age") }) {
		t.Errorf("the versions are %q", files)
	}

	a.write("root/encryption.yaml", "resources: "+encryptionSecret)
	a.statusSays("cannot be read")
	a.mustApply()
	warnings := fmt.Sprint(a.events.texts(engine.Warning))
	if !strings.Contains(warnings, "whether all control-plane keys") || strings.Contains(warnings, encryptionSecret[:7]) {
		t.Errorf("the warnings are %s", warnings)
	}

	a.install() // as kubeadm init on a new machine
	a.mustApply()
	if warnings := fmt.Sprint(a.events.texts(engine.Warning)); !strings.Contains(warnings, "trusts none of the saved keys") || a.savedCAKey() != key {
		t.Errorf("the new keys have replaced the saved ones, or apply does not warn: %s", warnings)
	}
	a.statusSays("trusts none of the saved keys in ca.crt and sa.pub")
	if text := log.String(); !strings.Contains(text, "read the cluster") || strings.Contains(text, encryptionSecret[:7]) || strings.Contains(text, "PRIVATE KEY") {
		t.Error("the log is empty, or has a key")
	}
}

func TestOnlyTheSystemsAPIServerCounts(t *testing.T) {
	t.Parallel()
	a := newAPIServer(t)
	a.mustApply()
	a.install()
	const session, own = "/user.slice/user-1000.slice/session-1.scope", "/user.slice/user-1000.slice/user@1000.service/"
	for _, c := range []struct {
		group, uid string
		counts     bool
	}{
		{"/kubepods/pod0123456789abcdef0123456789abcdef/1", "2000", true},
		{"/kubepods/pod01234567-89ab-cdef-0123-456789abcdef/1", "0", false},
		{"/system.slice/docker-1.scope", "0", false},
		{"/system.slice/kube-apiserver.service", "998", true},
		{session, "0", true},
		{session, "1000", false},
		{"/system.slice/cron.service", "1000", false},
		{own + "kube-apiserver.service", "1000", false},
		{own + "kubepods/1", "1000", false},
	} {
		a.start(c.group, c.uid)
		if planned := a.plannedTexts(); (len(planned) > 0) != c.counts {
			t.Errorf("%+v: planned %q", c, planned)
		}
	}
}

func TestRestoreNamesMissingKeys(t *testing.T) {
	t.Parallel()
	a := newAPIServer(t)
	a.mustApply()
	a.put(0, "/registry/secrets/a/rewritten", "k8s:enc:kms:v1:retired:x")
	a.put(0, "/registry/secrets/a/rewritten", "k8s:enc:kms:v1:old:x")
	a.put(0, "/registry/secrets/a/other", "k8s:enc:aesgcm:v1:old:of another key with that name")
	saved := a.mustBackup(snapshot.Place{Dir: a.dir, File: "s.db"})
	restores := func(want string) {
		t.Helper()
		report, err := a.restore(saved.Path, agree)
		if err != nil {
			a.fatal(err)
		}
		left := fmt.Sprint(report.ControlPlane.Left)
		if warned := fmt.Sprint(a.events.texts(engine.Warning)); !strings.Contains(left, want) || !strings.Contains(warned, want) {
			t.Errorf("the result has %s, and the warnings %s; want %s", left, warned, want)
		}
	}
	restores(`needs the encryption key "aesgcm:v1:old" (1 value), the KMS provider "kms:v1:old" (1 value), which ` + a.cluster.PKI.Dir + " lacks")
	a.start("/user.slice/session-1.scope", "0")
	a.install()
	restores(`needs the encryption key "aesgcm:v1:old" (1 value; another key has the same name), which the kube-apiserver on cp lacks`)
}

// inPlaintext reports whether a saved version has the content of a file of Kubernetes.
func (a apiServer) inPlaintext(content string) bool {
	files, _ := filepath.Glob(filepath.Join(a.cluster.PKI.Dir, "kubernetes/test/*"))
	return slices.ContainsFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		a.must(err)
		return bytes.Contains(text, []byte(base64.StdEncoding.EncodeToString([]byte(content))))
	})
}

func TestKeysOfKubernetesAreEncryptedLikeTheCAKey(t *testing.T) {
	t.Parallel()
	a := apiServer{newLab(t, 1), 0}
	a.mustApply()
	a.start("/system.slice/kube-apiserver.service", "998")
	key := a.install()
	a.mustApply()
	files, _ := filepath.Glob(filepath.Join(a.cluster.PKI.Dir, "kubernetes/test/*"))
	plain, err := os.ReadFile(files[0])
	a.must(err)
	identity, _ := age.GenerateX25519Identity()
	a.must(provision.Certificates(a.cluster, a.opts).EncryptKey(a.context(), []string{identity.Recipient().String()}, nil))
	if a.inPlaintext(key) {
		t.Error("encrypt-key has left the control-plane keys in plaintext")
	}
	a.mustBeDone() // without the identity

	a.must(os.WriteFile(files[0], plain, 0o600)) // as 0.11.0 has left it
	a.statusSays("the saved control-plane keys are not")
	if changes := a.mustApply().Changes; changes != 1 || a.inPlaintext(key) {
		t.Errorf("apply has not encrypted them: %q", a.events.texts(engine.Changed))
	}
	a.statusSays("")

	a.encrypt("new")
	if _, err := a.apply(); err == nil || !strings.Contains(err.Error(), "were not saved") || hint.Of(err) == "" {
		t.Errorf("without the identity, apply returns %v with the hint %q", err, hint.Of(err))
	}
	a.opts.CAKeys.IdentityFile = filepath.Join(a.dir, "identity")
	a.must(os.WriteFile(a.opts.CAKeys.IdentityFile, []byte(identity.String()), 0o600))
	if changes := a.mustApply().Changes; changes != 1 || a.inPlaintext(key) || a.savedCAKey() != key {
		t.Errorf("the new version is not saved, or not encrypted: %q", a.events.texts(engine.Changed))
	}
	a.mustBeDone()
}

func TestRemovedPersonKnowsTheKeysOfKubernetesAfterARotation(t *testing.T) {
	t.Parallel()
	a := apiServer{newLab(t, 1), 0}
	bob, _ := age.GenerateX25519Identity()
	carol, _ := age.GenerateX25519Identity()
	a.load(a.recipients(bob.Recipient().String()))
	a.mustApply()
	a.start("/system.slice/kube-apiserver.service", "998")
	a.install()
	a.mustApply()
	a.load(a.recipients())
	a.mustApply()
	process, stopped := a.hosts[0].Path("/proc/7"), a.hosts[0].Path("/stopped") // muster could not restart it
	a.must(os.Rename(process, stopped))
	a.rotate(pki.Settled)
	a.must(os.Rename(stopped, process))
	a.load(a.recipients(carol.Recipient().String())) // every key file is written again
	a.mustApply()
	a.statusSays(`still in use: ca.key, sa.key, the encryption key "old"`)

	a.write("root/encryption.yaml", "kind: EncryptionConfiguration\nresources: [{resources: [secrets], providers: [{identity: {}}]}]\n")
	a.mustApply()
	a.statusSays("still in use: ca.key, sa.key ")

	folder := filepath.Join(a.cluster.PKI.Dir, "kubernetes/test")
	a.must(exec.Command("sh", "-c", `mkdir "$0/former" && mv "$0"/*.key* "$0/former"`, folder).Run())
	a.install()
	a.write("root/encryption.yaml", "kind: EncryptionConfiguration\n")
	a.mustApply()
	a.statusSays("")
}
