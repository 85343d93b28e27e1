package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"muster/pki"
)

// remainingAccess reports removed recipients whose keys still work, and a replacement of the CA that has not ended.
func remainingAccess(c *cluster) (found Findings) {
	e, externalCA := c.Setup.Exposure, c.Setup.ExternalCA
	rotate := Command{Verb: RotateCA}
	f := Finding{Where: Cluster, Code: AccessRemains, Warning: true}
	switch {
	case len(e.Readers) > 0:
		f.What = strings.Join(e.Readers, ", ") + " can decrypt the certificate directory, but is not in pki.recipients"
		f.Next, f.Remedy = apply, "if the inventory is current, run muster apply, and then rotate the CA"
		found = append(found, f)
	case len(e.Former) > 0:
		f.What = strings.Join(e.Former, ", ") + " was removed from pki.recipients, but the keys in earlier copies of the certificate directory still work"
		f.Next, f.Remedy = rotate, "replace "+Replacement(externalCA, e.NewCAKnown)
		if externalCA {
			f.Next, f.Needs = Command{Verb: RequestCerts}, PKI
		}
		found = append(found, f)
	}
	if f, exposed := c.Setup.ExposedKeys.Finding(); exposed {
		found = append(found, f)
	}
	if e.Phase != "" && e.Phase != pki.Settled {
		found = append(found, Finding{
			Where: Cluster, Code: RotationUnfinished, Warning: true, Next: rotate,
			What:   fmt.Sprintf("the CA rotation has not ended (phase: %s)", e.Phase),
			Remedy: "when all other clients have the files of this phase, run " + rotate.String(),
		})
	}
	return found
}

// Replacement says what to replace to lock out a removed recipient, and how.
func Replacement(externalCA, newCAKnown bool) string {
	switch {
	case externalCA:
		return "your CA and all keys: delete the .key.age files, except those below kubernetes/, and run muster certs csr"
	case newCAKnown:
		return "the CA, and also the new CA of the unfinished replacement; run this twice: muster certs rotate-ca"
	}
	return "the CA: muster certs rotate-ca"
}

// grantRoot gives users the role root. The grant also runs if a user exists.
func grantRoot(users ...string) Command {
	var steps []string
	for _, user := range users {
		steps = append(steps, "-- --user root user add "+user+" --no-password", "-- --user root user grant-role "+user+" root")
	}
	return Command{Ctl, strings.Join(steps, "; muster ctl ")}
}

const withPassword = "with the password of etcd's user root at hand, "

// DeniedFix is the fix for a cluster whose authentication refuses muster.
func DeniedFix() string { return withPassword + grantRoot(pki.HealthcheckUser).run() }

func deniesMuster(c *cluster) bool { return slices.ContainsFunc(c.serving(), host.denied) }

func authDenied(c *cluster) (found Findings) {
	if !deniesMuster(c) {
		return found
	}
	f := Finding{
		Where: Cluster, Code: AuthDenied, Needs: Password, Next: grantRoot(pki.HealthcheckUser),
		What: "authentication is enabled, and muster's user " + pki.HealthcheckUser + " does not have the role root, so snapshots and apply fail",
	}
	if slices.ContainsFunc(c.apiServers, func(a APIServer) bool { return a.NoStore && a.Delivered }) {
		f.What, f.Next = f.What+"; a kube-apiserver cannot use the members either", grantRoot(pki.HealthcheckUser, apiServerUser)
	}
	f.Remedy = withPassword + f.Next.run()
	found = append(found, f)
	return found
}

// apiServerUser is the name in the certificate that muster delivers to kube-apiservers.
const apiServerUser = "kube-apiserver-etcd-client"
