package restore

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"muster/pki"
	"muster/provision/internal/engine"
)

const (
	rootRole = "root"
	// apiserverUser is the name in the certificate that muster gives to kube-apiservers.
	apiserverUser = "kube-apiserver-etcd-client"
)

// lockouts says which users the authentication in a snapshot would refuse.
type lockouts struct{ muster, apiserver bool }

func lockoutsIn(path string) (found lockouts, err error) {
	db, err := bbolt.Open(path, 0o400, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return found, fmt.Errorf("read the users in %s: %w", path, err)
	}
	defer db.Close() //nolint:errcheck // it was only read
	err = db.View(func(tx *bbolt.Tx) error {
		if auth := tx.Bucket(schema.Auth.Name()); auth == nil || !bytes.Equal(auth.Get(schema.AuthEnabledKeyName), []byte{1}) {
			return nil
		}
		muster, err1 := userIn(tx, pki.HealthcheckUser)
		apiserver, err2 := userIn(tx, apiserverUser)
		found = lockouts{muster: !slices.Contains(muster.Roles, rootRole), apiserver: len(apiserver.Roles) == 0}
		return errors.Join(err1, err2)
	})
	if err != nil {
		return found, fmt.Errorf("read the users in %s: %w", path, err)
	}
	return found, nil
}

// userIn returns a user without password and roles if there is none of that name.
func userIn(tx *bbolt.Tx, name string) (*authpb.User, error) {
	user := &authpb.User{Name: []byte(name), Options: &authpb.UserAddOptions{NoPassword: true}}
	if users := tx.Bucket(schema.AuthUsers.Name()); users != nil && users.Get(user.Name) != nil {
		return user, proto.Unmarshal(users.Get(user.Name), user)
	}
	return user, nil
}

// admitMuster gives muster's user the role root in a snapshot. One snapshot always gives the same file,
// by which an interrupted restore is recognized.
func admitMuster(path string) (err error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if err := file.Truncate(info.Size() - sha256.Size); err != nil {
		return err
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistArrayType})
	if err != nil {
		return err
	}
	db.AllocSize = 0
	if err := errors.Join(db.Update(grantRoot), db.Close()); err != nil {
		return err
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return err
	}
	_, err = file.Write(sum.Sum(nil))
	return err
}

func grantRoot(tx *bbolt.Tx) error {
	user, err := userIn(tx, pki.HealthcheckUser)
	if err != nil {
		return err
	}
	user.Roles = append(user.Roles, rootRole)
	slices.Sort(user.Roles) // etcd searches them
	value, err := proto.Marshal(user)
	if err != nil {
		return err
	}
	users, err := tx.CreateBucketIfNotExists(schema.AuthUsers.Name())
	if err != nil {
		return err
	}
	auth, revision := tx.Bucket(schema.Auth.Name()), uint64(0)
	if stored := auth.Get(schema.AuthRevisionKeyName); len(stored) == 8 {
		revision = binary.BigEndian.Uint64(stored)
	}
	return errors.Join(users.Put(user.Name, value), auth.Put(schema.AuthRevisionKeyName, binary.BigEndian.AppendUint64(nil, revision+1)))
}

// noteUsers says before the confirmation what the authentication in the snapshot means for the new cluster.
func (s *Loader) noteUsers() error {
	found, err := lockoutsIn(s.snapshot.readable())
	if err != nil {
		return engine.Local(err)
	}
	if found.muster || s.snapshot.admitted {
		s.Report(engine.Note, "resume", "", "the snapshot has authentication enabled; the restored cluster keeps its users, and muster's user "+pki.HealthcheckUser+" gets the role root")
	}
	if found.apiserver && s.plan.course().LosesWrites {
		s.Report(engine.Note, "resume", "", fmt.Sprintf("the snapshot has no user for muster's certificate of a kube-apiserver; if Kubernetes uses this cluster, "+
			"run after the restore: muster ctl -- user add %[1]s --no-password && muster ctl -- user grant-role %[1]s root", apiserverUser))
	}
	return nil
}
