package view

import (
	"strings"

	"muster/cmd/muster/internal/ui/textfmt"
	"muster/provision"
)

// CertificatePlaces summarizes the locations of one certificate.
func CertificatePlaces(group []provision.FoundCertificate) string {
	var names []string
	hosts := map[string]bool{}
	served := false
	for _, c := range group {
		switch c.Place {
		case provision.PlaceWorkstation:
			names = append(names, "workstation")
		case provision.PlaceHost:
			hosts[c.On] = true
		case provision.PlaceServed:
			served = true
		}
	}
	if len(hosts) > 0 {
		names = append(names, textfmt.Count(len(hosts), "host"))
	}
	if served {
		names = append(names, "in use")
	}
	return strings.Join(names, ", ")
}
