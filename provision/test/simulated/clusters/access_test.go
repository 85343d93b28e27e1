package clusters

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"filippo.io/age"
	"filippo.io/age/armor"

	"muster/pki"
	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
)

var accessSeeds = flag.Int("access-seeds", 2, "number of seeds of TestOnlyThoseNamedGetAccess")

// Commits change the certificate directory and the recipients at random. Access is measured with
// age and with requests to the member, not with muster's own view of it.
func TestOnlyThoseNamedGetAccess(t *testing.T) {
	t.Parallel()
	for seed := range *accessSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := newRepository(t, seed)
			for range 6 {
				r.round()
			}
			r.removeEverybody()
		})
	}
}

// contributor can commit, and keeps every key that some commit lets them read.
type contributor struct {
	identity *age.X25519Identity
	listed   bool // in the inventory
	keys     map[string]tls.Certificate
}

func (c *contributor) public() string { return c.identity.Recipient().String() }

type repository struct {
	*lab
	random *rand.Rand
	people []*contributor
	// foreign are the CAs and clients that contributors have made themselves, by their private keys.
	foreign map[string]tls.Certificate
}

func newRepository(t *testing.T, seed int) *repository {
	r := &repository{lab: newLab(t, 1), random: rand.New(rand.NewPCG(uint64(seed), 0)), foreign: map[string]tls.Certificate{}}
	for i := range 3 {
		identity, err := age.GenerateX25519Identity()
		r.check(err)
		r.people = append(r.people, &contributor{identity: identity, listed: i == 0, keys: map[string]tls.Certificate{}})
	}
	r.accepts(provision.Outage) // of clients that a foreign CA has signed
	r.writeInventory()
	r.mustApply()
	if len(r.access()) != 2 {
		t.Fatalf("one recipient must decrypt and connect: %v", r.access())
	}
	return r
}

func (r *repository) check(err error) {
	r.t.Helper()
	if err != nil {
		r.fatal(err)
	}
}

func (r *repository) writeInventory() {
	var listed []string
	for _, c := range r.people {
		if c.listed {
			listed = append(listed, c.public())
		}
	}
	r.load(r.recipients(listed...))
}

// tree is the files of a commit.
type tree map[string][]byte

func (r *repository) read(dir string) tree {
	files := tree{}
	r.check(fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[name], err = os.ReadFile(filepath.Join(dir, name))
		}
		return err
	}))
	return files
}

func (r *repository) checkOut(files tree) {
	all := fstest.MapFS{}
	for name, text := range files {
		all[name] = &fstest.MapFile{Data: text}
	}
	r.check(os.RemoveAll(r.cluster.PKI.Dir))
	r.check(os.CopyFS(r.cluster.PKI.Dir, all))
}

// opens returns the certificates of a commit whose keys a person can read, by those keys.
func (c *contributor) opens(files tree) map[string]tls.Certificate {
	found := map[string]tls.Certificate{}
	for name, key := range files {
		if content, err := age.Decrypt(armor.NewReader(bytes.NewReader(key)), c.identity); err == nil {
			key, _ = io.ReadAll(content)
		}
		stem, _, _ := strings.Cut(name, ".key")
		if pair, err := tls.X509KeyPair(files[stem+".crt"], key); err == nil {
			found[string(key)] = pair
		}
	}
	return found
}

// forge returns a directory whose keys a person has, and which looks like one for the inventory's recipients.
func (r *repository) forge(c *contributor) tree {
	dir, spec := filepath.Join(r.t.TempDir(), "pki"), desired.Certificates(r.cluster)
	spec.Recipients = nil
	store := pki.Open(dir, pki.Keys{IdentityFile: filepath.Join(r.dir, "id")})
	_, _, err := store.Ensure(r.context(), spec)
	r.check(err)
	maps.Copy(r.foreign, c.opens(r.read(dir)))
	_, err = store.Share(r.context(), desired.Certificates(r.cluster))
	r.check(err)
	return r.read(dir)
}

// connects reports whether the member serves the holder of a key. That of a CA can sign a client.
func (r *repository) connects(pair tls.Certificate) bool {
	if ca := pair.Leaf; ca.IsCA {
		client, err := x509.CreateCertificate(rand.NewChaCha8([32]byte{}), &x509.Certificate{NotBefore: ca.NotBefore, NotAfter: ca.NotAfter}, ca, ca.PublicKey, pair.PrivateKey)
		r.check(err)
		pair = tls.Certificate{Certificate: [][]byte{client}, PrivateKey: pair.PrivateKey}
	}
	config := &tls.Config{InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }}
	response, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}).Get(r.cluster.Hosts[0].ClientURL() + "/version")
	if err == nil {
		response.Body.Close()
	}
	return err == nil
}

// right is what somebody can do, with the name that a plan has for them.
type right struct{ name, can string }

func (r *repository) access() map[right]bool {
	rights, files := map[right]bool{}, r.read(r.cluster.PKI.Dir)
	for _, c := range r.people {
		for key, pair := range c.opens(files) {
			if _, own := r.foreign[key]; !own {
				c.keys[key], rights[right{c.public(), "decrypt"}] = pair, true
			}
		}
		if slices.ContainsFunc(slices.Collect(maps.Values(c.keys)), r.connects) {
			rights[right{c.public(), "connect"}] = true
		}
	}
	for _, pair := range r.foreign {
		if pair.Leaf.IsCA && r.connects(pair) {
			rights[right{fmt.Sprintf("%x", sha256.Sum256(pair.Leaf.Raw)), "sign"}] = true
		}
	}
	return rights
}

// edit makes one change that needs no key of the cluster.
func (r *repository) edit(files tree) {
	c := r.people[r.random.IntN(len(r.people))]
	names := slices.Sorted(maps.Keys(files))
	some := names[r.random.IntN(len(names))]
	list := func() {
		files["ca.recipients"] = bytes.ReplaceAll(files["ca.recipients"], []byte(c.public()+"\n"), nil)
		if !c.listed {
			files["ca.recipients"] = slices.Concat(files["ca.recipients"], []byte(c.public()+"\n"))
		}
	}
	inventory := func() { c.listed = !c.listed; r.writeInventory() }
	plant := func(ca, client string) []byte {
		own := r.forge(c)
		for _, suffix := range []string{".crt", ".key.age"} {
			files[ca+suffix], files[client+suffix] = own["ca"+suffix], own["healthcheck-client"+suffix]
		}
		return own["ca.crt"]
	}
	bundle := files["ca.crt"]
	edits := map[string]func(){
		"the inventory":        inventory,
		"the list":             list,
		"inventory and list":   func() { list(); inventory() },
		"a list of old format": func() { files["ca.recipients"] = []byte(c.public() + "\n") },
		"an appended CA":       func() { files["ca.crt"] = slices.Concat(bundle, r.forge(c)["ca.crt"]) },
		"a next CA":            func() { plant("next-ca", "next-client") },
		"a trusted next CA":    func() { files["ca.crt"] = slices.Concat(bundle, plant("next-ca", "next-client")) },
		"a retired CA":         func() { plant("retired-ca", "retired-client") },
		"a deleted file":       func() { delete(files, some) },
		"a replaced file":      func() { files[some] = r.forge(c)[some] },
	}
	kind := slices.Sorted(maps.Keys(edits))[r.random.IntN(len(edits))]
	r.t.Logf("commit: %s (%s, %s)", kind, c.public(), some)
	edits[kind]()
}

// round merges a commit, and may run a command without a plan before apply. A commit that apply
// refuses is reverted.
func (r *repository) round() {
	if phase := []pki.Phase{pki.Trusting, pki.Issuing, pki.Dropping, "", "", ""}[r.random.IntN(6)]; phase != "" {
		r.t.Log("rotate-ca until", phase)
		r.rotate(phase)
	}
	before, reviewed := r.access(), r.read(r.cluster.PKI.Dir)
	files := maps.Clone(reviewed)
	for range 1 + r.random.IntN(2) {
		r.edit(files)
	}
	r.checkOut(files)
	var err error
	switch r.random.IntN(4) {
	case 0:
		_, err = provision.RenewCertificates(r.context(), r.cluster, r.opts, provision.Renewal{All: true})
		r.t.Log("renew:", err)
	case 1:
		_, err = provision.RotateCA(r.context(), r.cluster, r.opts, "")
		r.t.Log("rotate-ca:", err)
	}
	for got := range r.access() {
		if !before[got] {
			r.t.Fatalf("without a plan, %s can %s", got.name, got.can)
		}
	}
	if r.planAndApply() == nil {
		return
	}
	now := r.read(r.cluster.PKI.Dir)
	for _, name := range slices.Concat(slices.Collect(maps.Keys(files)), slices.Collect(maps.Keys(reviewed))) {
		if !bytes.Equal(files[name], reviewed[name]) {
			now[name] = reviewed[name]
		}
	}
	maps.DeleteFunc(now, func(_ string, text []byte) bool { return text == nil })
	r.checkOut(now)
	r.check(r.planAndApply())
}

func (r *repository) planAndApply() error {
	before := r.access()
	p, err := provision.Plan(r.context(), r.cluster, r.opts)
	if err != nil {
		r.t.Log("plan:", err)
		return err
	}
	var text strings.Builder
	r.check(p.WriteText(&text, false))
	names := func(name string, verbs ...string) bool {
		return slices.ContainsFunc(strings.Split(text.String(), "\n"), func(line string) bool {
			return strings.Contains(line, name) && slices.ContainsFunc(verbs, func(verb string) bool { return strings.Contains(line, verb) })
		})
	}
	r.opts.Approved = p.Fingerprint()
	_, err = r.apply()
	after := r.access()
	for got := range after {
		if !before[got] && !names(got.name, "+ add", "gains access") {
			r.t.Fatalf("%s can now %s, after this plan:\n%s", got.name, got.can, &text)
		}
	}
	for had := range before {
		if !after[had] && had.can != "connect" && !names(had.name, "- remove", "loses access") {
			r.t.Fatalf("%s can no longer %s, after this plan:\n%s", had.name, had.can, &text)
		}
	}
	return err
}

// removeEverybody follows muster status until it is content.
func (r *repository) removeEverybody() {
	r.people[0].listed = true
	r.writeInventory()
	r.check(r.planAndApply())
	for _, c := range r.people {
		c.listed = false
	}
	r.writeInventory()
	for range 4 {
		status, err := provision.GetStatus(r.context(), r.cluster, r.opts)
		r.check(err)
		at := slices.IndexFunc(status.Findings, func(f provision.Finding) bool { return f.Code == "access-remains" })
		switch left := r.access(); {
		case at < 0 && len(left) > 0:
			r.t.Fatalf("status is content, but this works: %v", left)
		case at < 0:
			return
		case status.Findings[at].Next == "muster apply":
			r.check(r.planAndApply())
		default:
			r.rotate("")
			if warned := strings.Join(r.events.texts(engine.Warning), "\n"); len(r.access()) > 0 && !strings.Contains(warned, "once more") {
				r.t.Fatalf("rotate-ca does not say that this works: %v", r.access())
			}
		}
	}
	r.t.Fatal("the commands of status do not end")
}
