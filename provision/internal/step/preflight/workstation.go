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
	for _, h := range slices.Concat(r.Hosts, r.Absent, r.APIServers) {
		on := pki.Installed{Host: h.Name, Files: map[string][]byte{}}
		for name, file := range h.Facts.Files {
			on.Files[path.Base(name)] = []byte(file.Text)
		}
		if h.Facts.Record.Cluster != r.Cluster.Name { // other checks report the CA of another cluster
			delete(on.Files, "ca.crt")
		}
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
