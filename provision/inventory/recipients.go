package inventory

import (
	"muster/pki/userkey"
	"muster/provision/hint"
)

func (d *document) checkRecipients(lines []string) {
	const list = "pki.recipients"
	d.checkKeys(list, lines, func(i int) string { return element(list, i) })
}

// checkKeys returns the valid keys of a list.
func (d *document) checkKeys(list string, lines []string, fieldOf func(int) string) (valid userkey.Recipients) {
	if d.given(list) && len(lines) == 0 {
		d.problem(list, "is empty", "list at least one public key, or remove the line")
	}
	seen := map[string]string{}
	kinds := map[bool]string{} // a field of each kind, by whether it is post-quantum
	for i, line := range lines {
		field := fieldOf(i)
		switch r, err := userkey.ParseRecipient(line); {
		case d.bad[field]:
		case err != nil:
			d.problem(field, err.Error(), hint.Of(err))
		case len(userkey.SplitRecipients(line)) > 1 && list == backupRecipient: // the second one would count as a comment
			d.problem(field, "has several keys", "write each key as an entry of its own")
		case seen[r.String()] != "":
			d.problem(field, "is the same key as "+seen[r.String()], "remove one of the two")
		case r.Plugin == "" && kinds[!r.PostQuantum] != "":
			d.problem(field, "cannot share a file with "+kinds[!r.PostQuantum]+": only one of the two is a post-quantum key", "list only post-quantum keys, or none")
		default:
			if r.Plugin == "" {
				kinds[r.PostQuantum] = field
			}
			seen[r.String()], valid = field, append(valid, r)
		}
	}
	return valid
}

const backupRecipient = "backup.recipient"

// checkBackupRecipient also sorts the keys and removes their comments. A change of either would restart the members.
func (d *document) checkBackupRecipient(c *Cluster) {
	const field = backupRecipient
	const builtIn = "write a key that needs no plugin, such as the age1tag1... form of a hardware key"
	if !d.given(field) {
		return
	}
	lines, fieldOf := d.recipients, func(i int) string { return element(field, i) }
	if c.Backup.Recipient != "" {
		if lines = userkey.SplitRecipients(c.Backup.Recipient); len(lines) == 1 {
			fieldOf = func(int) string { return field }
		}
	}
	keys := d.checkKeys(field, lines, fieldOf)
	for _, r := range keys {
		switch {
		case r.Plugin != "" && c.Topology == Stacked:
			d.problem(field, "needs the program "+r.Plugin+", which the static pod does not have", builtIn)
		case r.Plugin != "":
			d.warn(field, "no backup is written without the program "+r.Plugin, "install it on every host and workstation, or "+builtIn)
		}
	}
	c.Backup.Recipient = keys.String()
}
