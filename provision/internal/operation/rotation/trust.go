package rotation

import (
	"context"
	"fmt"
	"strings"
	"time"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
)

// reviewed reports whether the hosts tell which CAs were approved. Everybody who can commit can
// change a directory with recipients, and only apply shows a plan.
func (r *Rotation) reviewed() bool {
	return len(r.Cluster.PKI.Recipients) > 0 && !r.Follows && r.InstalledCAs() != nil
}

// checkTrust refuses to install a CA that needs a review, and names every other change of trust.
func (r *Rotation) checkTrust(ctx context.Context) error {
	if added := pki.NameCAs(r.PKI.Trusted(), r.InstalledCAs()); len(added) > 0 && r.reviewed() {
		return hint.Add(fmt.Errorf("%s/ca.crt has the CA %s, which no host trusts", r.Cluster.PKI.Dir, added[0]),
			"remove it from the file, or review it with muster plan and install it with muster apply")
	}
	begun, err := r.PKI.Rotation(ctx)
	r.WarnOfTrust(begun.NewCA, begun.OldCA)
	return err
}

// discardUnseenCA gives up a new CA that has reached no host. A run that was killed leaves one, but
// so can a commit, whose author then has the key.
func (r *Rotation) discardUnseenCA(ctx context.Context) error {
	begun, err := r.PKI.Rotation(ctx)
	if err != nil || !r.reviewed() || len(pki.NameCAs(begun.NewCA, r.InstalledCAs())) == 0 {
		return err
	}
	return r.PKI.CancelRotation(ctx)
}

// permitDistrust stops before a phase that would lock out the clients whose files muster has exported.
func (r *Rotation) permitDistrust(ctx context.Context, otherCAs []string) error {
	seen := diagnosis.Observation{Now: time.Now()}
	if !r.CA.Expired { // else they are locked out already
		var err error
		if seen.Workstation.Copies, err = r.PKI.Copies(seen.Now); err != nil {
			seen.Gaps = []diagnosis.Gap{{Where: diagnosis.Cluster, Topic: diagnosis.Copies, Error: err.Error()}}
		}
	}
	return r.Permit(ctx, diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Distrust, Vouched: r.Prepared, OtherCAs: otherCAs}, seen))
}

func (r *Rotation) otherCAs() []string { return pki.NameCAs(r.PKI.Trusted(), r.CA.NewCA, r.CA.OldCA) }

func (r *Rotation) warnOfOtherCAs() {
	for _, ca := range r.otherCAs() {
		r.Report(engine.Warning, "certificates", "", "the last phase also drops the CA "+ca+"; if clients need it, add it to ca.crt afterwards and run muster apply")
	}
}

// warnOfFormerRecipients ends a replacement that began before a removal. The next one does not
// follow by itself, because other clients need new files between its phases.
func (r *Rotation) warnOfFormerRecipients() {
	exposure := r.PKI.Exposure(desired.Certificates(r.Cluster))
	if f, exposed := collector.ExposedKeys(r.PKI, r.Cluster, exposure).Finding(); exposed {
		r.Report(engine.Warning, "certificates", "", f.What+"; "+f.Remedy)
	}
	if former := exposure.Former; len(former) > 0 {
		r.Report(engine.Warning, "certificates", "", fmt.Sprintf("%s still has access: the new CA was created before that removal; replace the CA once more: muster certs rotate-ca", strings.Join(former, ", ")))
	}
}
