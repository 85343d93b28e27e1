package certificates

import "muster/provision"

// Grouped collects the copies of each certificate, in the order of their first
// appearance.
func Grouped(all []provision.FoundCertificate) [][]provision.FoundCertificate {
	type identity struct{ role, owner, serial, path string }
	index := map[identity]int{}
	var groups [][]provision.FoundCertificate
	for _, c := range all {
		id := identity{role: string(c.Role), owner: c.Host, serial: c.Serial}
		if c.Serial == "" {
			id.path = c.On + c.Path // a missing certificate has no copies
		}
		at, known := index[id]
		if !known {
			at = len(groups)
			index[id] = at
			groups = append(groups, nil)
		}
		groups[at] = append(groups[at], c)
	}
	return groups
}
