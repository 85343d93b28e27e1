package rotation

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"muster/pki"
	"muster/provision/base/reading"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
)

// reviewed reports whether the hosts tell which CAs were approved. Everybody who can commit can
// change a directory with recipients, and only apply shows a plan.
func (r *Rotation) reviewed() bool {
	return len(r.Cluster.PKI.Recipients) > 0 && !r.Follows && r.certificates.InstalledCAs() != nil
}

// checkTrust refuses to install a CA that needs a review, and names every other change of trust.
func (r *Rotation) checkTrust(ctx context.Context) error {
	begun, err := r.pki.Rotation(ctx)
	if added := pki.NameCAs(r.pki.Trusted(), r.certificates.InstalledCAs()); len(added) > 0 && r.reviewed() {
		fix := "remove it from the file, or review it with muster plan and install it with muster apply"
		if begun.Installed && slices.Equal(added, pki.NameCAs(begun.NewCA)) {
			fix = "an outdated checkout may have removed it from the hosts: review it with muster plan, " +
				"install it with muster apply, and run the same command again"
		}
		return hint.Add(fmt.Errorf("%s/ca.crt has the CA %s, which no host trusts", r.Cluster.PKI.Dir, added[0]), fix)
	}
	r.certificates.WarnOfTrust(begun.NewCA, begun.OldCA)
	if err != nil {
		return err
	}
	return r.certificates.PermitTrust(ctx, begun.NewCA, begun.OldCA)
}

// discardUnseenCA gives up a new CA that has reached no host. A run that was killed leaves one, but
// so can a commit, whose author then has the key. A CA that an outdated checkout has removed from the hosts stays:
// clients may trust it, and would be locked out by another one.
func (r *Rotation) discardUnseenCA(ctx context.Context) error {
	begun, err := r.pki.Rotation(ctx)
	if err != nil || !r.reviewed() || begun.Installed || len(pki.NameCAs(begun.NewCA, r.certificates.InstalledCAs())) == 0 {
		return err
	}
	return r.pki.CancelRotation(ctx)
}

// restoreTrust repeats the first phase for the hosts from which an outdated checkout has removed the new CA,
// after that had taken over in the directory and before a host got one of its certificates.
func (r *Rotation) restoreTrust(ctx context.Context) error {
	if r.CA.Phase != pki.Issuing {
		return nil
	}
	return r.installBundle(ctx, r.Only(func(h *engine.Host) bool {
		return len(pki.NameCAs(r.CA.NewCA, []byte(h.Facts.Files[path.Join(desired.PKIDir(r.Cluster), "ca.crt")].Text))) > 0
	}))
}

// permitDistrust stops before a phase that would lock out the clients whose files muster has exported.
func (r *Rotation) permitDistrust(ctx context.Context, otherCAs []string) error {
	seen := diagnosis.Evidence{Now: time.Now()}
	if !r.CA.Expired { // else they are locked out already
		seen.Exports = reading.Of(r.pki.Copies(seen.Now))
	}
	return r.risks.Permit(ctx, diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Distrust, Vouched: r.Prepared, OtherCAs: otherCAs},
		seen))
}

func (r *Rotation) otherCAs() []string { return pki.NameCAs(r.pki.Trusted(), r.CA.NewCA, r.CA.OldCA) }

func (r *Rotation) warnOfOtherCAs() {
	for _, ca := range r.otherCAs() {
		r.Report(engine.Warning, "certificates", "",
			"the last phase also drops the CA "+ca+"; if clients need it, add it to ca.crt afterwards and run muster apply")
	}
}

// warnOfFormerRecipients ends a replacement that began before a removal. The next one does not
// follow by itself, because other clients need new files between its phases.
func (r *Rotation) warnOfFormerRecipients() {
	exposure := r.pki.Exposure(desired.Certificates(r.Cluster))
	if f, exposed := collector.ExposedKeys(r.pki, r.Cluster, exposure).Finding(); exposed {
		r.Report(engine.Warning, "certificates", "", f.What+"; "+f.Remedy)
	}
	if former := exposure.Former; len(former) > 0 {
		r.Report(engine.Warning, "certificates", "",
			fmt.Sprintf("%s still has access: the new CA was created before that removal; rotate the CA once more: muster certs rotate-ca",
				strings.Join(former, ", ")))
	}
}
