package diagnosis

import (
	"slices"
	"time"

	"muster/pki"
	"muster/provision/archive"
	"muster/provision/base/reading"
	"muster/provision/internal/catalog"
	"muster/provision/internal/workstation"
)

// Reading is the result of one check. As a field of Evidence, Host or APIServerHost it has the tag check, with its
// subject in the words of a finding. Its failure is then reported without further code; see FailedRead.
type Reading[T any] = reading.Reading[T]

// The causes of failed readings on which findings depend.
const (
	// TimedOut is a request without an answer in time.
	TimedOut reading.Cause = "timeout"
	// Denied is a member whose authentication refuses muster's user.
	Denied reading.Cause = "denied"
	// NoRoute is an SSH server that no packet reaches, and HostKeyChanged one that shows another key than before.
	NoRoute        reading.Cause = "no route"
	HostKeyChanged reading.Cause = "host key changed"
	// CommandFailed is a host that has answered, with the error of a command.
	CommandFailed reading.Cause = "command failed"
)

// Evidence is all that was read of a cluster at one time. It is a plain value: the debug log has it as JSON, and
// tests replay it. IDs are hexadecimal.
type Evidence struct {
	Now   time.Time
	Setup Setup
	Hosts []Host
	// APIServerHosts are read only for a command that reports on them.
	APIServerHosts []APIServerHost `json:",omitzero"`

	Certificates Reading[CertificateDir] `json:",omitzero" check:"the certificates on this workstation"`
	Exports      Reading[[]pki.Copy]     `json:",omitzero" check:"the exported certificates"`
	// Use is read with the APIServerHosts.
	Use          Reading[StoreUse]           `json:",omitzero" check:"whether Kubernetes uses the cluster"`
	KubeIdentity Reading[KubeIdentity]       `json:",omitzero" check:"whether the cluster still has its Kubernetes"`
	Ledger       Reading[workstation.Ledger] `json:",omitzero" check:"the state file of this workstation"`
	Snapshots    Reading[[]catalog.Entry]    `json:",omitzero" check:"the snapshots on this workstation"`
	// Store is the backup location. It is absent if that is empty.
	Store    Reading[[]archive.Span] `json:",omitzero" check:"the continuous backup"`
	Original Reading[Original]       `json:",omitzero" check:"the former machines of the cluster"`
	// Largest only completes the text of a finding.
	Largest Reading[Consumer] `json:",omitzero" check:"-"`

	Unlisted []UnlistedMember `json:",omitzero"`
	Former   []FormerMember   `json:",omitzero"`
	// Dependents are read only before a risky step.
	Dependents Dependents `json:",omitzero"`
}

// Of returns the host with a name, or one without readings.
func (e Evidence) Of(name string) *Host {
	for i, h := range e.Hosts {
		if h.Name == name {
			return &e.Hosts[i]
		}
	}
	return &Host{}
}

// Serves reports whether a member of the inventory is part of a quorum.
func (e Evidence) Serves() bool {
	return slices.ContainsFunc(e.Hosts, func(h Host) bool { return h.Serves() })
}

// APIServers returns the kube-apiservers on the machines that were read.
func (e Evidence) APIServers() (all []APIServer) {
	for _, m := range e.APIServerHosts {
		if servers, ok := m.APIServers.Get(); ok {
			all = append(all, servers...)
		}
	}
	return all
}

// MayMissAPIServers reports whether a machine that may run a kube-apiserver could not be read.
func (e Evidence) MayMissAPIServers() bool {
	return slices.ContainsFunc(e.APIServerHosts, func(m APIServerHost) bool { return m.APIServers.Failed() })
}

// Setup is what the inventory and the command say.
type Setup struct {
	PKIDir string
	// ExternalCA reports that a person has to sign, and KeyElsewhere that the inventory expects the CA key to be missing.
	ExternalCA, KeyElsewhere bool `json:",omitzero"`
	// RenewedElsewhere reports that the inventory expects no renewal job on this workstation. RenewalAdvice says how to schedule one.
	RenewedElsewhere bool   `json:",omitzero"`
	RenewalAdvice    string `json:",omitzero"`
	// DeliversTo has the names and addresses of the machines to which muster itself gives the certificate of the kube-apiserver.
	DeliversTo []string `json:",omitzero"`
	// BackupTo is empty without a backup location.
	BackupTo    string        `json:",omitzero"`
	BackupEvery time.Duration `json:",omitzero"`
	Encrypted   bool          `json:",omitzero"`
	// SnapshotOnly reports that BackupTo gets the scheduled snapshots. BackupEvery is then their longest gap, or 0.
	SnapshotOnly bool `json:",omitzero"`
	// ReadOnlyLocation reports that BackupTo belongs to the original of this cluster, and ForeignLedger that the ledger does.
	ReadOnlyLocation, ForeignLedger bool `json:",omitzero"`
	// Partial reports a cluster that stores only some resources, or a copy. Kubernetes works without it.
	Partial bool `json:",omitzero"`
	// Stacked reports members on the nodes of the control plane.
	Stacked bool `json:",omitzero"`
	// Inspects is set for status and doctor. Undecided reports that the data directories and the backups are not read.
	Inspects, Undecided bool `json:",omitzero"`
	// Exposure says who else can read the keys.
	Exposure    pki.Exposure `json:",omitzero"`
	ExposedKeys ExposedKeys  `json:",omitzero"`
}

// CertificateDir is the certificate directory of the workstation.
type CertificateDir struct {
	// CAs are the fingerprints of the CAs, and CAExpires is when the last one expires.
	CAs                      []string
	CAExpires, ClientExpires time.Time
	// Signer is the CA that signs.
	Signer Certificate `json:",omitzero"`
	// CanSign reports that the key of the CA is there. NeedsKey reports that apply and replace would have to sign, and cannot.
	CanSign, NeedsKey bool
	// Outdated says how the hosts are ahead of the directory, and OutdatedHint what to do.
	Outdated, OutdatedHint string `json:",omitzero"`
}

// APIServerHost is a machine on which the inventory expects a kube-apiserver.
type APIServerHost struct {
	Name       string
	APIServers Reading[[]APIServer] `json:",omitzero" check:"the state of the kube-apiserver"`
	// StaticPods are those that are refused, or have several manifests.
	StaticPods Reading[[]StaticPod]  `json:",omitzero" check:"the state of the static pods"`
	Endpoint   Reading[KubeEndpoint] `json:",omitzero" check:"the controlPlaneEndpoint"`
	// Versions has the tag of the image of each static pod of the control plane. It is part of the check of StaticPods.
	Versions map[string]string `json:",omitzero"`
	// Keys is asked for only if the inventory has kubernetes.saveKeys.
	Keys Reading[[]KubernetesKeys] `json:",omitzero" check:"the control-plane keys"`
}

// UnlistedMember is a member on a machine that the inventory lacks.
type UnlistedMember struct {
	Name, ID string
	// Dropped reports that the checkout knows the member, so a person has removed it from the inventory.
	Dropped bool
	// Led reports whether it answers with a leader.
	Led Reading[bool] `check:"a member that the inventory lacks"`
}

// FormerMember is a member of a cluster that a restore or a recovery has replaced, on a machine that it did not reach.
type FormerMember struct {
	Name, ClientURL, ClusterID string
	Runs                       Reading[bool] `check:"a member of a replaced cluster"`
}

// Original is a cluster that runs on other machines.
type Original struct {
	ClusterID string
	Endpoints []string
	// Moves reports that the inventory was that of the cluster, and got new hosts in the place of all members.
	Moves bool `json:",omitzero"`
}

// Consumer is a resource in a namespace, or a prefix, with the bytes of its keys and values.
type Consumer struct {
	Name                string
	LiveBytes, OldBytes int64
	// StoreOldPercent is the share of old versions in the bytes of all consumers.
	StoreOldPercent int64
	// StoreBytes is the sum of all consumers.
	StoreBytes int64 `json:",omitzero"`
}
