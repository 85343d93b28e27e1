package diagnosis

import (
	"strings"

	"muster/pki"
)

// Rights is what a cluster allows the credentials with which muster has asked.
type Rights struct {
	Denied, WrongPassword bool
	// Authenticates reports that authentication is on, or may be.
	Authenticates bool
	// MusterIsRoot reports that the user of muster's certificate has the role root.
	MusterIsRoot bool
}

// Handover is what is known before a cluster passes from another installer's etcd to muster, or back.
type Handover struct {
	Returns bool
	Rights
	// HasPassword reports that muster can log in as root. ByCertificate reports that the old members take
	// the user from muster's certificate.
	HasPassword, ByCertificate bool
	// V2 names the data that the snapshot leaves behind, unless the operator has given it up.
	V2 []string
	// Unread are the errors of the readings that have failed.
	Unread []string
}

const passPassword = "put the password of etcd's user root into a file, and pass it with --root-password-file"

// Refusal returns why the handover must not begin, or nil.
func (h Handover) Refusal() *Refusal {
	switch {
	case h.WrongPassword:
		return refuse(RightsMissing, "the cluster does not accept the password of its user root", passPassword)
	case h.Denied && h.ByCertificate:
		return refuse(RightsMissing, "authentication is enabled, and muster's user "+pki.HealthcheckUser+" does not have the role root", passPassword+"; or add that user with that role yourself")
	case h.Denied, h.Returns && h.Authenticates && !h.ByCertificate && !h.HasPassword:
		return refuse(RightsMissing, "authentication is enabled, and the old members take no user from muster's certificate", passPassword)
	case len(h.V2) > 0:
		fix := "pass --drop-v2 to go on without that data"
		if !h.Returns {
			fix += "; an adoption with --keep-etcd keeps it"
		}
		const shown = 5
		return refuse(DataInUse, "the cluster has data of the v2 API, which a snapshot does not move, such as "+strings.Join(h.V2[:min(shown, len(h.V2))], ", "), fix)
	case len(h.Unread) > 0:
		return refuse(EvidenceMissing, "it is not known whether all data can be moved: "+h.Unread[0], "run the same command again when the members answer")
	}
	return nil
}
