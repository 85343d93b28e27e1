package planning

import (
	"path"
	"strings"

	"muster/pki"
	"muster/provision/internal/host/desired"
)

// nameTrust adds to the last change, which writes a file, the CAs that the host begins or ceases to trust.
func (c *comparison) nameTrust(f desired.File, have string) {
	if path.Base(f.Path) != "ca.crt" || len(f.Content) == 0 {
		return
	}
	added := pki.NameCAs(f.Content, []byte(have))
	if have == "" && len(added) == 1 { // the details describe it
		return
	}
	var lines []string
	for _, ca := range added {
		lines = append(lines, "gains access: every certificate of the CA "+ca)
	}
	for _, ca := range pki.NameCAs([]byte(have), f.Content) {
		lines = append(lines, "loses access: every certificate of the CA "+ca)
	}
	change := &c.changes[len(c.changes)-1]
	change.Details = append(change.Details, lines...)
	change.Content = strings.Join(lines, "\n") // an approval does not cover the details of a shared certificate
}
