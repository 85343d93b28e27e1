package kubekeys

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/templates/shellword"
)

// format is that of a saved version; docs/development/formats.md lists it. Package pki wraps it in format 2 to encrypt it.
const format = 1

// ErrNone is returned by Files if no version is saved.
var ErrNone = errors.New("no control-plane keys")

type stored struct {
	Format int `json:"format"`
	Files  Set `json:"files"`
}

// Wanted reports whether the inventory asks for the keys to be saved.
func Wanted(c *inventory.Cluster) bool { return c.Kubernetes != nil && c.Kubernetes.SaveKeys }

// Folder returns the place of the saved versions, relative to the certificate directory.
func Folder(c *inventory.Cluster) string { return path.Join("kubernetes", c.Name) }

// Exist reports whether a version is saved. It needs no identity.
func Exist(c *inventory.Cluster) bool {
	files, _ := fs.Glob(os.DirFS(c.PKI.Dir), Folder(c)+"/[0-9]*.key*") // the pattern is valid
	return len(files) > 0
}

// Saved is all versions of the keys in a certificate directory. A version is never changed or deleted.
type Saved struct {
	// Current is the version to put back; nil if there is none. It is the newest one that continues
	// those before it, so the keys of a new installation do not take the place of those of the backup.
	Current Set

	cluster *inventory.Cluster
	// fingerprinted is set if the versions have only the fingerprints of their files.
	fingerprinted bool
	// named has each version by its name in the certificate directory.
	named map[string]Set
	// listed are the versions in the folder, oldest first, and former those that the user has moved away.
	listed, former []Set
}

// Load reads the versions of a cluster. Beside an encrypted CA key it needs the passphrase or the identity of that key.
func Load(store *pki.Store, c *inventory.Cluster) (*Saved, error) {
	return load(&Saved{cluster: c}, store.KubernetesKeys)
}

// LoadFingerprints is Load for Compare and Plan alone. It needs no passphrase, which status and plan do not have.
func LoadFingerprints(store *pki.Store, c *inventory.Cluster) (*Saved, error) {
	return load(&Saved{cluster: c, fingerprinted: true}, store.KubernetesFingerprints)
}

func load(s *Saved, read func(cluster string) ([]pki.File, error)) (*Saved, error) {
	c := s.cluster
	files, err := read(c.Name)
	if err != nil {
		return nil, err
	}
	s.named = map[string]Set{}
	for _, f := range files {
		var version stored
		switch err := json.Unmarshal(f.Content, &version); {
		case version.Format > format:
			cause := fmt.Errorf("%s has format %d, and this release reads up to format 2", filepath.Join(c.PKI.Dir, f.Name), version.Format)
			return nil, hint.Add(cause, "install the release that wrote the file")
		case err != nil || len(version.Files) == 0 || slices.ContainsFunc(version.Files.Names(), isUnknown):
			return nil, hint.Add(fmt.Errorf("%s is damaged", filepath.Join(c.PKI.Dir, f.Name)), "restore the file from a copy, or move it out of the directory")
		case path.Dir(f.Name) == Folder(c):
			s.add(version.Files)
		default:
			s.former = append(s.former, version.Files)
		}
		s.named[f.Name] = version.Files
	}
	return s, nil
}

func isUnknown(name string) bool {
	return !slices.Contains([]string{CACert, CAKey, FrontProxyCert, FrontProxyKey, AccountKey, AccountPublicKey, Encryption}, name)
}

func (s *Saved) add(version Set) {
	if s.listed = append(s.listed, version); len(version.replaced(s.Current)) == 0 {
		s.Current = version
	}
}

// Difference is how the files of a kube-apiserver relate to the saved ones. It has only names of files.
type Difference struct {
	// Changed are the files that differ from the current version, and Replaced those that no rotation explains.
	Changed, Replaced []string
	// Known reports that some version has exactly these files, and First that there is no version.
	Known, First bool
}

// Compare does not count a CA key that only the machine lacks.
func (s *Saved) Compare(live Set) Difference { return s.compare(s.comparable(live)) }

// comparable returns the files of a kube-apiserver in the form of the versions.
func (s *Saved) comparable(live Set) Set {
	if s.fingerprinted {
		return live.fingerprints()
	}
	return live
}

func (s *Saved) compare(live Set) Difference {
	live = live.completed(s.listed)
	return Difference{
		Changed: live.differences(s.Current.completed(s.listed)), Replaced: live.replaced(s.Current), First: s.Current == nil,
		Known: slices.ContainsFunc(s.listed, func(version Set) bool { return version.completed(s.listed).equal(live) }),
	}
}

// Live is the files of the kube-apiserver of a machine.
type Live struct {
	Machine string
	Files   Set
}

// Version is one to be saved.
type Version struct {
	Live
	Difference
}

// Plan returns the versions that are missing, and counts them as saved from then on. An earlier version
// becomes the current one again only if all machines were read, and all have it.
func (s *Saved) Plan(live []Live, allRead bool) (missing []Version) {
	others := slices.Clone(s.listed)
	live = slices.Clone(live)
	for i := range live {
		live[i].Files = s.comparable(live[i].Files)
		others = append(others, live[i].Files)
	}
	agree := allRead && !slices.ContainsFunc(live, func(l Live) bool { return !l.Files.completed(others).equal(live[0].Files.completed(others)) })
	for _, l := range live {
		l.Files = l.Files.completed(others)
		if d := s.compare(l.Files); !d.Known || agree && len(d.Changed) > 0 && len(d.Replaced) == 0 {
			missing = append(missing, Version{l, d})
			s.add(l.Files)
		}
	}
	return missing
}

// Save writes a version of Plan. It needs the result of Load.
func (s *Saved) Save(ctx context.Context, store *pki.Store, v Version) error {
	if s.fingerprinted {
		return errors.New("save the control-plane keys: only their fingerprints were loaded")
	}
	content, err := json.Marshal(stored{format, v.Files})
	if err != nil {
		return err
	}
	return store.SaveKubernetesKeys(ctx, s.cluster.Name, append(content, '\n'))
}

// Files returns what a new control plane needs: the current version, with the encryption keys of all others.
func (s *Saved) Files() (files []pki.File, err error) {
	if s.Current == nil {
		return nil, hint.Add(fmt.Errorf("%s has %w", filepath.Join(s.cluster.PKI.Dir, Folder(s.cluster)), ErrNone),
			"get the current directory; muster apply saves the keys of a running control plane, unless kubernetes.saveKeys is false")
	}
	set := s.Current.completed(s.listed)
	if set[Encryption], err = s.Encryption(); err != nil {
		return nil, err
	}
	for _, name := range set.Names() {
		mode := fs.FileMode(0o600)
		if path.Ext(name) == ".crt" {
			mode = 0o644
		}
		if set[name] != nil {
			files = append(files, pki.File{Name: name, Content: set[name], Mode: mode})
		}
	}
	return files, nil
}

// Encryption returns the current EncryptionConfiguration, which also reads what other versions
// have written; nil if no version has one.
func (s *Saved) Encryption() ([]byte, error) {
	var others [][]byte
	for _, version := range slices.Backward(slices.Concat(s.former, s.listed)) {
		others = append(others, version[Encryption])
	}
	return merge(s.Current[Encryption], others)
}

// Choice says what to do about a control plane whose keys have replaced the saved ones.
func Choice(c *inventory.Cluster) string {
	folder := shellword.Quote(filepath.Join(c.PKI.Dir, Folder(c)))
	return "put the saved keys back (muster certs export --for control-plane DIR writes them); if the new keys are intended, run muster apply after this: " +
		fmt.Sprintf("mkdir -p %[1]s/former && mv %[1]s/*.key* %[1]s/former", folder)
}
