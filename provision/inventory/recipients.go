package inventory

import (
	"muster/pki"
	"muster/provision/hint"
)

func (d *document) checkRecipients(lines []string) {
	const list = "pki.recipients"
	if d.given(list) && len(lines) == 0 {
		d.problem(list, "is empty", "list at least one public key, or remove the line")
	}
	seen := map[string]string{}
	for i, line := range lines {
		field := element(list, i)
		switch r, err := pki.ParseRecipient(line); {
		case d.bad[field]:
		case err != nil:
			d.problem(field, err.Error(), hint.Of(err))
		case seen[r.Key] != "":
			d.problem(field, "is the same key as "+seen[r.Key], "remove one of the two")
		default:
			seen[r.Key] = field
		}
	}
}
