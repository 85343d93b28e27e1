package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"muster/pki"
	"muster/provision/member"
	"muster/provision/snapshot"
)

// ownCommand returns the arguments for a command that etcd's tools do not have,
// and whether argv calls for it by name.
func ownCommand(argv []string, name string) ([]string, bool) {
	program := filepath.Base(argv[0])
	if program == "etcdctl" || program == "etcdutl" || len(argv) < 2 || argv[1] != name {
		return nil, false
	}
	return argv[2:], true
}

// newBackupCommand saves what "muster backup" saves, on a host itself. The unit
// musterd-backup.service runs it.
func newBackupCommand(out io.Writer) *cobra.Command {
	var endpoint, ca, cert, key, recipient, dataDir string
	var origin snapshot.Origin
	var keep int
	cmd := &cobra.Command{
		Use:           "musterctl backup DIR",
		Short:         "save and verify a snapshot of the cluster in a directory",
		Args:          cobra.ExactArgs(1),
		SilenceErrors: true,
		SilenceUsage:  true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if origin.Cluster == "" || endpoint == "" {
				return errors.New("--cluster and --endpoint are required")
			}
			place := snapshot.Place{Dir: args[0], Keep: keep, Recipient: recipient}
			ctx, stop := context.WithCancelCause(cmd.Context())
			defer stop(nil)
			if dataDir != "" {
				place.Progress = room{place, origin.Cluster, sameDisk(dataDir, place.Dir), diskSpace, out}.watch(stop)
			}
			if err := saveBackup(ctx, out, endpoint, pemFiles{ca, cert, key}, place, origin); err != nil {
				return cmp.Or(context.Cause(ctx), err)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&origin.Cluster, "cluster", "", "name of the cluster")
	f.StringVar(&origin.Member, "member", "", "name of the member that saves the snapshot")
	f.StringVar(&endpoint, "endpoint", "", "client URL of that member")
	f.StringVar(&ca, "cacert", "", "path to the CA certificate")
	f.StringVar(&cert, "cert", "", "path to the client certificate")
	f.StringVar(&key, "key", "", "path to the private key of the client certificate")
	f.StringVar(&recipient, "recipient", "", "age public key that encrypts the snapshot")
	f.StringVar(&dataDir, "data-dir", "", "data directory of the member; with it, old snapshots are deleted to keep space free")
	f.IntVar(&keep, "keep", 0, "number of snapshots to keep in the directory; 0 keeps all")
	return cmd
}

type pemFiles struct{ ca, cert, key string }

func saveBackup(ctx context.Context, out io.Writer, endpoint string, files pemFiles, place snapshot.Place, origin snapshot.Origin) error {
	var texts [3][]byte
	for i, name := range []string{files.ca, files.cert, files.key} {
		text, err := os.ReadFile(name)
		if err != nil {
			return fmt.Errorf("read the certificates: %w", err)
		}
		texts[i] = text
	}
	config, err := member.TLS(texts[0], pki.Pair{Cert: texts[1], Key: texts[2]})
	if err != nil {
		return err
	}
	client, err := member.Connect(endpoint, config, new(net.Dialer).DialContext)
	if err != nil {
		return err
	}
	defer client.Close() //nolint:errcheck // what it has sent is checked
	saved, err := place.Save(ctx, client, origin)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "saved %s: revision %d, %d keys, %d bytes; deleted %d old snapshots\n", saved.Path, saved.Revision, saved.Keys, saved.Size, len(saved.Removed))
	return err
}
