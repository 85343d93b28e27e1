package provision

import (
	"cmp"
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"muster/pki"
	"muster/provision/archive"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/engine"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Defaults of Options.
const (
	DefaultConcurrency  = 30
	DefaultReadyTimeout = time.Minute
	// StackedReadyTimeout is for members that the kubelet runs, and as long as
	// kubeadm waits for one of its static pods. Before it starts another pod in
	// the place of one, the kubelet tells its API server, and where that has lost
	// its etcd each question lasts half a minute.
	StackedReadyTimeout = 5 * time.Minute
)

// Options of an operation.
type Options struct {
	SSH remote.Options
	// CAKeys opens the CA key when something has to be signed, and all keys with pki.recipients.
	CAKeys pki.Keys
	// BinaryDir holds the programs to install; empty to look for them beside
	// muster and then to make them from the checkout.
	BinaryDir string
	// Concurrency is how many hosts are worked on at once.
	Concurrency int
	// ReadyTimeout bounds each wait for members to be ready, and counts again
	// whenever a member that loads its data shows progress. It defaults to
	// DefaultReadyTimeout or StackedReadyTimeout, by the cluster's topology.
	ReadyTimeout time.Duration
	// LockTimeout is how long an operation waits for another one that has locked a host.
	LockTimeout time.Duration
	// Reason is kept in the record of the operation on the hosts, such as a commit or a ticket. They keep its first 500 bytes.
	Reason string
	// Script, unless it is zero, makes the hosts record this run as a part of that script.
	Script Script
	// Confirm is shown the plan of an Apply that has something to do and says
	// whether to go on. Meanwhile nothing is locked. Nil to go on.
	Confirm func(context.Context, *plan.Plan) (bool, error)
	// Accept is asked about each harm that an operation foresees or cannot rule out, before the step that would do it.
	// If it is nil or returns false, the operation fails with an error that names the safe way.
	Accept func(context.Context, Harm) (bool, error)
	// Approved is the fingerprint of the one plan that Apply may carry out;
	// empty for any.
	Approved string
	// NewCluster lets Apply create an empty cluster on hosts without data, although the workstation
	// or the continuous backup shows that the cluster existed.
	NewCluster bool
	// AllowDowngrade lets Apply replace a musterd that is newer than this release by an older one.
	AllowDowngrade bool
	// Prepared lets RotateCA go on although it cannot verify the kube-apiservers on the machines with these names, and
	// although the exported files of the clients with these names are outdated.
	Prepared []string
	// Quick lets GetStatus omit the comparison of the members' keys, for which etcd and releases before 0.6.0 read all data.
	Quick bool
	// Unattended lets RenewCertificates and Heal report only the findings that are still there after ReadyTimeout.
	Unattended bool
	// ByHand says that a person runs RenewCertificates or Heal. Such a run does not count as the renewal cron job.
	ByHand bool
	// AskKubernetes lets Apply fill Report.KubernetesDown, Report.KubernetesUnknown and Report.Remaining.
	AskKubernetes bool
	// AwaitHealth lets an Apply that has made changes wait up to half a minute for the kube-apiservers to work again.
	// If a problem remains, the hosts record that Apply as failed.
	AwaitHealth bool
	// NewKubernetes lets GetStatus accept the Kubernetes that the cluster holds now in the place of a lost one.
	NewKubernetes bool
	// EtcdPrefix is as in UsageOptions, for the findings about the quota.
	EtcdPrefix string
	// Review is given the harms before Accept or a confirmation is asked, so that one question can cover them all.
	// Its error ends the operation. It may be nil.
	Review func(Harms) error
	// Show is given the plan that is carried out; nil for nobody.
	Show func(*plan.Plan)
	// Fleet is shared with the operations on other clusters; nil for an
	// operation on its own.
	Fleet *Fleet
	// Reporter is told what happens; nil for nobody.
	Reporter engine.Reporter
	Log      *slog.Logger
}

func (o Options) withDefaults() Options {
	if o.Concurrency <= 0 {
		o.Concurrency = DefaultConcurrency
	}
	if o.Reporter == nil {
		o.Reporter = nobody{}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.SSH.Log == nil {
		o.SSH.Log = o.Log
	}
	return o
}

func (o Options) readyTimeout(cluster *inventory.Cluster) time.Duration {
	switch {
	case o.ReadyTimeout > 0:
		return o.ReadyTimeout
	case cluster.Topology == inventory.Stacked:
		return StackedReadyTimeout
	default:
		return DefaultReadyTimeout
	}
}

func (o Options) guards(cluster *inventory.Cluster) shared.Guards {
	withBackup := func(ctx context.Context, do func(archive.Reader) error) error {
		return withArchiveOf(ctx, cluster, o, ArchivePlace(cluster), do)
	}
	return shared.Guards{AllowDowngrade: o.AllowDowngrade, WithBackup: withBackup}
}

type nobody struct{}

func (nobody) Report(engine.Event) {}

// Certificates opens the certificate directory of a cluster. Unless CAKeys names an identity,
// keys that are encrypted for pki.recipients are decrypted with the user's SSH keys.
func Certificates(cluster *inventory.Cluster, o Options) *pki.Store {
	keys := o.CAKeys
	keys.DefaultIdentityFiles = slices.Clone(keys.DefaultIdentityFiles)
	for _, h := range cluster.Hosts {
		if file := h.SSH.IdentityFile; file != "" {
			keys.DefaultIdentityFiles = append(keys.DefaultIdentityFiles, strings.TrimSuffix(file, ".pub"))
		}
	}
	if dir := cmp.Or(o.SSH.SSHDir, remote.DefaultSSHDir()); dir != "" {
		keys.DefaultIdentityFiles = append(keys.DefaultIdentityFiles, filepath.Join(dir, "id_ed25519"), filepath.Join(dir, "id_rsa"))
	}
	if o.Fleet != nil {
		return o.Fleet.store(cluster.PKI.Dir, keys)
	}
	return pki.Open(cluster.PKI.Dir, keys)
}

// Directories returns those in which operations write the files of a cluster on the workstation. They need not exist.
func Directories(cluster *inventory.Cluster) []string {
	return slices.Compact([]string{cluster.PKI.Dir, workstation.BackupsBesideInventory(cluster), workstation.BackupsBesidePKI(cluster)})
}
