package inventory

import (
	"muster/pki/userkey"
	"muster/provision/hint"
)

func (d *document) checkRecipients(lines []string) {
	const list = "pki.recipients"
	if d.given(list) && len(lines) == 0 {
		d.problem(list, "is empty", "list at least one public key, or remove the line")
	}
	seen := map[string]string{}
	kinds := map[bool]string{} // a field of each kind, by whether it is post-quantum
	for i, line := range lines {
		field := element(list, i)
		switch r, err := userkey.ParseRecipient(line); {
		case d.bad[field]:
		case err != nil:
			d.problem(field, err.Error(), hint.Of(err))
		case seen[r.String()] != "":
			d.problem(field, "is the same key as "+seen[r.String()], "remove one of the two")
		case r.Plugin == "" && kinds[!r.PostQuantum] != "":
			d.problem(field, "cannot share a file with "+kinds[!r.PostQuantum]+": only one of the two is a post-quantum key", "list only post-quantum keys, or none")
		default:
			if r.Plugin == "" {
				kinds[r.PostQuantum] = field
			}
			seen[r.String()] = field
		}
	}
}

// checkBackupRecipient also removes the comment of the key, whose change would restart the members.
func (d *document) checkBackupRecipient(c *Cluster) {
	const field = "backup.recipient"
	const builtIn = "write a key that needs no plugin, such as the age1tag1... form of a hardware key"
	r, err := userkey.ParseRecipient(c.Backup.Recipient)
	switch {
	case !d.given(field):
	case err != nil:
		d.problem(field, err.Error(), hint.Of(err))
	case r.Plugin != "" && c.Topology == Stacked:
		d.problem(field, "needs the program "+r.Plugin+", which the static pod does not have", builtIn)
	case r.Plugin != "":
		d.warn(field, "no backup is written without the program "+r.Plugin, "install it on every host and workstation, or "+builtIn)
	}
	c.Backup.Recipient = r.String()
}
