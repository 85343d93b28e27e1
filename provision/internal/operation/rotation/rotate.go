// Package rotation renews the certificates of a running cluster and replaces its CA without an
// interruption.
package rotation

import (
	"context"
	"errors"
	"fmt"
	"path"
	"sync"
	"time"

	"muster/pki"
	"muster/pki/pemfile"
	"muster/provision/base/clock"
	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// Rotation renews certificates.
type Rotation struct {
	*engine.Run
	pki          *pki.Store
	members      *membership.Cluster
	risks        *converge.Risks
	desired      *converge.Desired
	observer     *converge.Observer
	omissions    *converge.Omissions
	kubernetes   *converge.Kubernetes
	certificates *converge.Certificates
	checks       *converge.Checks
	installer    *converge.Installer

	// CA is the state of the replacement of the CA.
	CA pki.Rotation
	// Follows says that another cluster with the same CA has gone through the phase in this run.
	Follows bool
	// Prepared are the clients, and the machines with a kube-apiserver, that the operator has prepared for the next phase.
	Prepared []string
	// KeepNames lets a renewal give each host the names that its certificate has, and not those of the inventory.
	KeepNames bool
	// KubeadmHasRenewed leaves out those of kubeadm's certificates that are not due, whatever the renewal selects.
	KubeadmHasRenewed bool
	// Due, unless nil, makes RenewCertificates change nothing, and receives whether a renewal has work to do.
	Due *bool
}

// New prepares a renewal or a rotation.
func New(s *converge.State) *Rotation {
	return &Rotation{
		Run: s.Run, pki: s.PKI, members: s.Members, risks: s.Risks, desired: s.Desired, observer: s.Observer,
		omissions: s.Omissions, kubernetes: s.Kubernetes, certificates: s.Certificates, checks: s.Checks, installer: s.Installer,
	}
}

// CheckMembers refuses hosts that are not installed members of the inventory's cluster, before
// anything is changed.
func (r *Rotation) CheckMembers(context.Context) error {
	if err := preflight.Outdated(r.Run, r.pki); err != nil {
		return err
	}
	if r.Due == nil { // else the run that does the work warns
		preflight.WarnOfAbandonedCAs(r.Run, r.pki)
	}
	found, err := preflight.Examiner{Run: r.Run, Store: r.pki}.Examine(r.Hosts, preflight.Clock, preflight.Privilege,
		preflight.AsRoot(checkMember))
	if err != nil {
		return err
	}
	if err := r.checks.ExamineAPIServers(found); err != nil {
		return err
	}
	return found.OrNil()
}

// LeaveOutUnfit goes on without a minority of hosts whose members cannot take new certificates now.
func (r *Rotation) LeaveOutUnfit() error {
	return r.omissions.WithoutUnfit(preflight.Clock, preflight.Privilege, preflight.AsRoot(checkMember))
}

func checkMember(e *preflight.Exam) error {
	switch {
	case e.Facts.Record == (actual.Record{}) || !e.Facts.Unit.Loaded:
		e.Problem("no member is installed here", "run muster apply first")
	case !e.Facts.Unit.Running():
		e.Problem(e.Unit().Title()+" is not running", "run muster apply, or see "+e.Unit().Journal())
	default:
		return preflight.Record(e)
	}
	return nil
}

// RenewCertificates renews the leaves for which due returns true on the
// workstation, and those that would not do any more.
func (r *Rotation) RenewCertificates(due func(path string, expires time.Time) bool) func(context.Context) error {
	return func(ctx context.Context) error {
		if r.Due != nil {
			*r.Due = r.isDue(ctx, due) || r.kubernetes.ControlPlane().KubeadmIsDue(ctx, r.ofKubeadm(due))
			return ctx.Err()
		}
		if err := r.checkTrust(ctx); err != nil {
			return engine.Local(err)
		}
		spec, err := r.spec()
		if err != nil {
			return engine.Local(err)
		}
		bundle, made, err := r.pki.Renew(ctx, spec, due)
		if err != nil {
			return engine.Local(err)
		}
		if err := r.desired.Created(bundle, made); err != nil {
			return err
		}
		if err := r.certificates.CheckNames(ctx, bundle); err != nil {
			return err
		}
		return r.checkAddresses()
	}
}

// RollCertificates installs the certificates of one host after the other. The
// next one's turn comes when the member before serves what was installed.
// Members that are not ready, because their certificates have expired perhaps,
// cannot be harmed and may need each other: they get theirs first, and are
// restarted together if the certificates can be the cause.
func (r *Rotation) RollCertificates(ctx context.Context) error {
	unhealthy, healthy := r.splitByHealth(ctx)
	if r.hasOtherCause(unhealthy, healthy) { // they come last, so that they keep no other host from its renewal
		unhealthy, healthy = nil, append(healthy, unhealthy...)
	}
	for _, h := range unhealthy {
		if err := r.installAll(ctx, h); err != nil {
			return engine.OnHost(h.Name, err)
		}
	}
	if err := r.members.RestartTogether(ctx, unhealthy); errors.As(err, new(*diagnosis.Refusal)) {
		// The new files alone may have given the members a quorum. They then need no restart.
		if still, _ := r.splitByHealth(ctx); len(still) > 0 {
			return err
		}
	} else if err != nil {
		return err
	}
	if err := r.awaitLoaded(ctx, unhealthy, r.servesItsLeaves); err != nil {
		return err
	}
	for _, h := range healthy {
		if err := r.installAll(ctx, h); err != nil {
			return engine.OnHost(h.Name, err)
		}
		if err := r.awaitLoaded(ctx, []*engine.Host{h}, r.servesItsLeaves); err != nil {
			return err
		}
	}
	for _, h := range r.Hosts {
		h.NoteDetail(r.servedNote(h))
	}
	return nil
}

// hasOtherCause reports whether a majority works, and no certificate explains why the others do not. A restart would not help those.
func (r *Rotation) hasOtherCause(unhealthy, healthy []*engine.Host) bool {
	changesCA := r.CA.Phase != "" && r.CA.Phase != pki.Settled
	explained := len(r.observer.Findings.With(diagnosis.CertificatesExpired, diagnosis.CertificateWrong)) > 0
	return len(healthy) > len(unhealthy) && !changesCA && !explained
}

func (r *Rotation) installAll(ctx context.Context, h *engine.Host) error {
	if err := converge.ReadFacts(ctx, h); err != nil {
		return err
	}
	return r.installCertificates(ctx, h, anyFile)
}

// splitByHealth separates members that are ready from those that do not become so
// in a part of ReadyTimeout: an election is no fault.
func (r *Rotation) splitByHealth(ctx context.Context) (unhealthy, healthy []*engine.Host) {
	up := make([]bool, len(r.Hosts))
	var wg sync.WaitGroup
	for i, h := range r.Hosts {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, h.Remote.Limit(r.members.Ready.Timeout/10))
			defer cancel()
			up[i] = r.members.Ready.Within(ctx, h)
		})
	}
	wg.Wait()
	for i, h := range r.Hosts {
		if up[i] {
			healthy = append(healthy, h)
		} else {
			unhealthy = append(unhealthy, h)
		}
	}
	return unhealthy, healthy
}

// servedNote names what every endpoint of the host has been seen to serve.
func (r *Rotation) servedNote(h *engine.Host) string {
	pairs := r.desired.Bundle.Hosts[h.Name]
	return fmt.Sprintf("serves %s to clients and %s to members", serialOf(pairs.Server), serialOf(pairs.Peer))
}

func serialOf(pair pki.Pair) string {
	cert, err := parseCertificate(pair.Cert)
	if err != nil {
		return "an unknown certificate"
	}
	return fmt.Sprintf("%.8s... (until %s)", fmt.Sprintf("%x", cert.SerialNumber), cert.NotAfter.Format(time.DateOnly))
}

// StartRotation makes the new CA, or finds how far its introduction has come.
func (r *Rotation) StartRotation(ctx context.Context) error {
	spec := desired.Certificates(r.Cluster)
	change, err := r.pki.Sharing(spec)
	if err == nil && len(change.Added)+len(change.Removed) > 0 { // a removed person could decrypt the new CA
		err = hint.Add(fmt.Errorf("the keys in %s are not yet encrypted for the pki.recipients of the inventory", r.Cluster.PKI.Dir), "run muster apply first")
	}
	if err == nil {
		err = r.discardUnseenCA(ctx)
	}
	if err == nil {
		err = r.checkTrust(ctx)
	}
	if err != nil {
		return engine.Local(err)
	}
	made, err := r.pki.StartRotation(ctx, spec)
	if err != nil {
		return engine.Local(err)
	}
	if err := r.readRotation(ctx, made); err != nil {
		return err
	}
	r.warnOfOtherCAs()
	r.warnOfOtherAlgorithm()
	return r.restoreTrust(ctx)
}

// warnOfOtherAlgorithm speaks while the old CA still signs: a client may be unable to use the new one.
func (r *Rotation) warnOfOtherAlgorithm() {
	from, to := pki.AlgorithmOf(pemfile.Leaf(r.CA.OldCA)), pki.AlgorithmOf(pemfile.Leaf(r.CA.NewCA))
	if r.CA.Phase == pki.Trusting && from != to {
		r.Report(engine.Warning, "new CA", "",
			fmt.Sprintf("the CA key changes from %s to %s; pki.keyAlgorithm chooses the algorithm", from, to))
	}
}

// readRotation reads where the rotation is, and the certificates. What a killed
// run has left half made is made again; when the CA key is lost, or the CA has
// expired, they are taken as they are.
func (r *Rotation) readRotation(ctx context.Context, made []pki.Change) (err error) {
	if r.CA, err = r.pki.Rotation(ctx); err != nil {
		return engine.Local(err)
	}
	spec := desired.Certificates(r.Cluster)
	bundle, more, err := r.pki.Ensure(ctx, spec)
	if err == nil {
		return r.desired.Created(bundle, append(made, more...))
	}
	if !errors.Is(err, pki.ErrKeyMissing) && !errors.Is(err, pki.ErrExpired) {
		return engine.Local(err)
	}
	in, err := r.pki.Inspect(spec)
	if err != nil {
		return engine.Local(err)
	}
	if _, err := etcdclient.TLS(in.Bundle.CA, in.Bundle.HealthcheckClient); err != nil {
		return engine.Local(hint.Add(fmt.Errorf("load muster's client certificate from %s: %w", r.Cluster.PKI.Dir, err), "move its files away and run muster certs recover to copy them from the hosts"))
	}
	return r.desired.Created(in.Bundle, made)
}

// HasExpired reports whether the old CA or some of its leaves had expired when the run began. The
// cluster then cannot be healthy before it has leaves of the new CA.
func (r *Rotation) HasExpired() bool {
	return r.CA.Expired || len(r.observer.Findings.With(diagnosis.CertificatesExpired)) > 0
}

// TrustNewCA installs the bundle of both CAs everywhere and proves that every
// member admits clients of the new one. Members that are down because of expired
// certificates are not asked: RollCertificates restarts them.
func (r *Rotation) TrustNewCA(ctx context.Context) error {
	if err := r.installBundle(ctx, r.Hosts); err != nil {
		return err
	}
	if r.CA.Expired {
		return nil
	}
	hosts := r.Hosts
	if r.HasExpired() {
		_, hosts = r.splitByHealth(ctx)
	}
	if err := r.awaitLoaded(ctx, hosts, trusts(r.CA.NewClient)); err != nil {
		return err
	}
	if err := r.pki.NoteInstalled(ctx); err != nil {
		return engine.Local(err)
	}
	return nil
}

func (r *Rotation) installBundle(ctx context.Context, hosts []*engine.Host) error {
	return r.On(hosts, func(h *engine.Host) error {
		err := converge.ReadFacts(ctx, h)
		if err == nil {
			err = r.installCertificates(ctx, h, onlyTheBundle)
		}
		return err
	})
}

// SwitchCA lets the new CA sign and renews every leaf.
func (r *Rotation) SwitchCA(ctx context.Context) error {
	if r.CA.Phase == pki.Trusting && !r.HasExpired() {
		if err := r.kubernetes.ControlPlane().BeforeCAChange(ctx, diagnosis.SwitchCA, r.CA.NewCA, r.Prepared); err != nil {
			return err
		}
		if err := r.permitDistrust(ctx, nil); err != nil {
			return err
		}
	}
	if err := r.pki.SwitchCA(ctx); err != nil {
		return engine.Local(err)
	}
	bundle, made, err := r.pki.Ensure(ctx, desired.Certificates(r.Cluster))
	if err != nil {
		return engine.Local(err)
	}
	if r.CA, err = r.pki.Rotation(ctx); err != nil {
		return engine.Local(err)
	}
	return r.desired.Created(bundle, made)
}

// ProveNewLeaves demands, on every endpoint of every member, a certificate of
// the new CA: nobody may need the old one any more.
func (r *Rotation) ProveNewLeaves(ctx context.Context) error {
	return r.On(r.Hosts, func(h *engine.Host) error {
		err := r.awaitProof(ctx, h, func(ctx context.Context, h *engine.Host) error {
			return shakeAll(ctx, h, r.desired.Bundle.HealthcheckClient, func(url string, _ pki.Role, shown etcdclient.Handshake) error {
				if !shown.ServedBy(r.CA.NewCA) {
					return hint.Add(&staleError{fmt.Sprintf("%s still serves a certificate of the old CA (%x) on %s, so the old CA stays trusted", h.Name, shown.Served.SerialNumber, url)}, "run muster certs renew, then muster certs rotate-ca")
				}
				return nil
			})
		}, loadPatience)
		return err
	})
}

// reconnectTime lets a member close the connections that began with the old CA, and its clients open new ones.
const reconnectTime = time.Second

// DropOldCA takes the old CA out of the bundle everywhere, and proves that no
// member admits its clients any more. It takes one member at a time, so that a
// kube-apiserver keeps its connections to the others.
func (r *Rotation) DropOldCA(ctx context.Context) error {
	if r.CA.Phase == pki.Issuing {
		if err := r.kubernetes.ControlPlane().BeforeCAChange(ctx, diagnosis.DropCA, r.CA.NewCA, r.Prepared); err != nil {
			return err
		}
		if err := r.permitDistrust(ctx, r.otherCAs()); err != nil {
			return err
		}
	}
	if err := r.pki.DropOldCA(ctx); err != nil {
		return engine.Local(err)
	}
	if err := r.readRotation(ctx, nil); err != nil {
		return err
	}
	if r.CA.Phase != pki.Dropping {
		return engine.Local(hint.Add(errors.New("another process changed the certificate directory"), "run the command again"))
	}
	for i, h := range r.Hosts {
		if i > 0 {
			if err := clock.Pause(ctx, reconnectTime); err != nil {
				return err
			}
		}
		one := []*engine.Host{h}
		if err := r.installBundle(ctx, one); err != nil {
			return err
		}
		if err := r.awaitLoaded(ctx, one, trustsNoMore(r.CA.OldClient)); err != nil {
			return err
		}
	}
	return nil
}

// FindOldKeys warns of the old CA's key where kubeadm has left it, in the stacked
// topology: the CA certificate beside it is the new one.
func (r *Rotation) FindOldKeys(ctx context.Context) error {
	if r.Cluster.Topology != inventory.Stacked {
		return nil
	}
	file := path.Join(desired.PKIDir(r.Cluster), "ca.key")
	return r.On(r.Hosts, func(h *engine.Host) error {
		result, err := h.Remote.Run(ctx, remote.Command{Label: "look for the old CA key", Script: `! [ -e "$1" ] || echo found`, Args: []string{file}})
		if err != nil {
			return err
		}
		if result.Stdout != "" {
			h.Warn(file + " is the old CA key, with which kubeadm certs renew fails: remove it, and renew certificates with muster certs renew")
		}
		return nil
	})
}

// EndRotation archives the old CA.
func (r *Rotation) EndRotation(ctx context.Context) error {
	made, err := r.pki.EndRotation(ctx)
	if err != nil {
		return engine.Local(err)
	}
	for _, m := range made {
		r.Changed("certificates", fmt.Sprintf("archived %s as %s", m.Reason, m.Path))
	}
	r.warnOfFormerRecipients()
	return nil
}
