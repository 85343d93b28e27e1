package workstation

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"muster/pki"
	"muster/provision/base/durable"
	"muster/provision/hint"
	"muster/provision/inventory"
)

// format is the form of the file that this version writes and reads.
const format = 1

type stored struct {
	Format int `json:"format"`
	Ledger
}

// errDamaged is wrapped for a file that is not a ledger.
var errDamaged = errors.New("it is damaged")

// Dir returns the directory of the cluster's backups beside its inventory.
func Dir(cluster *inventory.Cluster) string {
	return BackupsBesideInventory(cluster)
}

// LedgerPath returns the file of the cluster's ledger. A copy of a cluster can have the same name and
// directory as the original, and has a file of its own.
func LedgerPath(cluster *inventory.Cluster) string {
	return cmp.Or(ofCopy(cluster), filepath.Join(Dir(cluster), "ledger.json"))
}

// copyPath names the ledger of a copy after its inventory and one of its hosts. Neither alone will
// do: an inventory can be edited for a drill, and the host of a drill can join the original.
func copyPath(cluster *inventory.Cluster, h inventory.Host) string {
	sum := sha256.Sum256([]byte(filepath.Base(cluster.File()) + " " + h.ClientURL()))
	return filepath.Join(Dir(cluster), fmt.Sprintf("ledger-%x.json", sum[:6]))
}

func ofCopy(cluster *inventory.Cluster) string {
	for _, h := range cluster.Hosts {
		if path := copyPath(cluster, h); fileutil.Exist(path) {
			return path
		}
	}
	return ""
}

// IsSeparate reports whether Separate was called for the inventory.
func IsSeparate(cluster *inventory.Cluster) bool { return ofCopy(cluster) != "" }

// Separate gives the copy of a cluster an empty ledger of its own, once.
func Separate(cluster *inventory.Cluster) error {
	if IsSeparate(cluster) {
		return nil
	}
	return update(cluster, copyPath(cluster, cluster.Hosts[0]), func(e *Ledger) { *e = Ledger{} })
}

// EndCopy ends the ledger of a copy whose data is deleted, so that the next command on its hosts decides again.
// With keep it becomes the cluster's own ledger, unless that has a cluster.
func EndCopy(cluster *inventory.Cluster, keep bool) error {
	ordinary := filepath.Join(Dir(cluster), "ledger.json")
	for path := ofCopy(cluster); path != ""; path = ofCopy(cluster) {
		other, err := readStateFile(ordinary)
		if keep && err == nil && other.ClusterID == "" {
			err = os.Rename(path, ordinary)
		} else {
			err = os.Remove(path)
		}
		if err != nil {
			return fmt.Errorf("end the state file of the copy: %w", err)
		}
	}
	return nil
}

// ReadLedger returns what the state file and the member list say of a cluster. If one of them cannot be read,
// it returns what the other one says, and the error.
func ReadLedger(cluster *inventory.Cluster) (Ledger, error) {
	known, err := readStateFile(LedgerPath(cluster))
	if IsSeparate(cluster) {
		return known, err
	}
	list, unlisted := readMemberList(cluster)
	known.use(list)
	if errors.Is(err, errDamaged) { // Update replaces a damaged file, but must leave a newer format as it is
		return known, cmp.Or(unlisted, err)
	}
	return known, cmp.Or(err, unlisted)
}

func readStateFile(path string) (Ledger, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Ledger{}, nil
	}
	if err != nil {
		return Ledger{}, fmt.Errorf("read the state file: %w", err)
	}
	var s stored
	err = json.Unmarshal(text, &s)
	switch {
	case s.Format > format:
		return Ledger{}, hint.Add(fmt.Errorf("%s has format %d, but this muster version reads format %d", path, s.Format, format), "use the muster version that wrote it")
	case err != nil || s.Format != format:
		return Ledger{}, fmt.Errorf("read %s: %w", path, errDamaged)
	}
	return s.Ledger, nil
}

// Update changes what is remembered of a cluster. Other processes see all of the change or
// nothing. A damaged file is replaced; one of a newer format is left as it is.
func Update(cluster *inventory.Cluster, change func(*Ledger)) error {
	if err := update(cluster, LedgerPath(cluster), change); err != nil {
		return fmt.Errorf("update the state file of cluster %s: %w", cluster.Name, err)
	}
	return nil
}

// NoteInLedger is Update for a command that has done its work: a failure is only a warning.
func NoteInLedger(cluster *inventory.Cluster, log *slog.Logger, change func(*Ledger)) {
	if err := Update(cluster, change); err != nil {
		log.Warn("the workstation cannot remember the state of the cluster", "error", err)
	}
}

func update(cluster *inventory.Cluster, path string, change func(*Ledger)) error {
	dir := Dir(cluster)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := pki.KeepOutOfGit(dir); err != nil {
		return err
	}
	lock, err := fileutil.LockFile(filepath.Join(dir, ".ledger.lock"), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close()
	entry, err := ReadLedger(cluster)
	if err != nil && !errors.Is(err, errDamaged) {
		return err
	}
	change(&entry)
	text, err := json.MarshalIndent(stored{format, entry}, "", "  ")
	if err != nil {
		return err
	}
	return durable.WriteFile(path, 0o600, func(w io.Writer) error {
		_, err := w.Write(append(text, '\n'))
		return err
	})
}
