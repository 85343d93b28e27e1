package preflight

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
)

// Outdated returns an error that wraps pki.ErrOutdated if another copy of the certificate directory
// has changed a machine of the run since this copy was made. If the newer certificates are only on
// hosts of another cluster, the error says that instead.
func Outdated(r *engine.Run, store *pki.Store) (foreign error) {
	spec, owner := desired.Certificates(r.Cluster), collector.TargetOf(r).Owner()
	abandoned := AbandonedCAs(r, store)
	for _, h := range slices.Concat(r.Hosts, r.Absent, r.APIServers) {
		on := installedOn(r, h)
		on.Abandoned = abandoned
		if err := store.Current(spec, on); err != nil {
			m := owner.Foreign(h.Facts)
			if m == nil || !slices.ContainsFunc(slices.Concat(r.Hosts, r.Absent), func(h *engine.Host) bool { return owner.Trusts(h.Facts) }) {
				return engine.Local(err)
			}
			foreign = engine.Local(hint.Add(fmt.Errorf("%s: %s", h.Name, m.Text), m.Hint))
		}
	}
	return foreign
}

// AbandonedCAs returns the new CAs of rotations that another checkout has begun, if they are known to have signed nothing.
// A controller that was not read may have a certificate of such a CA, and so may one of a cluster that shares the CA.
func AbandonedCAs(r *engine.Run, store *pki.Store) []byte {
	controllers := slices.Concat(r.Hosts, r.Absent)
	isUnread := func(h *engine.Host) bool { return h.Facts.Files == nil }
	if len(r.Cluster.Siblings()) > 0 || len(controllers) < len(r.Cluster.Hosts) || slices.ContainsFunc(controllers, isUnread) {
		return nil
	}
	var machines []pki.Installed
	for _, h := range slices.Concat(controllers, r.APIServers) {
		machines = append(machines, installedOn(r, h))
	}
	return store.AbandonedCAs(machines)
}

// WarnOfAbandonedCAs names both causes, because only a person can tell a cancelled job from a colleague who is between two phases.
func WarnOfAbandonedCAs(r *engine.Run, store *pki.Store) {
	for _, ca := range pki.NameCAs(AbandonedCAs(r, store)) {
		r.Report(engine.Warning, "certificates", "", "another checkout has begun a rotation to the CA "+ca+
			", which has signed nothing and will be removed; if that rotation is still under way, stop and run git pull")
	}
}

func installedOn(r *engine.Run, h *engine.Host) pki.Installed {
	on := pki.Installed{Host: h.Name, Files: map[string][]byte{}}
	for name, file := range h.Facts.Files {
		on.Files[path.Base(name)] = []byte(file.Text)
	}
	if h.Facts.Record.Cluster != r.Cluster.Name { // other checks report the CA of another cluster
		delete(on.Files, "ca.crt")
	}
	return on
}

// StoreKeys refuses a host that needs the keys of the continuous backup from a workstation that
// does not have them. A host that has keys keeps them.
func StoreKeys(e *Exam) error {
	backup := e.run.Cluster.Backup
	missing := backup.MissingKeys()
	if missing == nil {
		return nil
	}
	if _, installed := e.Facts.Files[desired.StoreKeys(e.run.Cluster)]; !installed {
		e.Problem("this host needs the keys of the continuous backup: "+missing.Text, "get the keys that backup.credentials names")
	} else if backup.CA == "" && strings.Contains(e.Facts.Files[e.Unit().Path].Text, "--backup-ca") {
		e.Problem("the CA of the S3 service may be named in the credentials, which are missing: "+missing.Text,
			"write the path of that CA as backup.ca, or get the keys that backup.credentials names")
	}
	return nil
}
