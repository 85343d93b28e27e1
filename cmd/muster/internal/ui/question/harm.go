package question

import (
	"muster/provision"
)

// Harm is the form for a harm that an operation foresees. Only a pause is accepted without the name of the cluster.
func Harm(h provision.Harm) Form {
	f := Form{Instead: h.Instead, Name: h.Cluster}
	switch h.Kind {
	case provision.LostWrites:
		f.Title = "Writes of " + h.Cluster + " may be LOST: " + h.Cause
	case provision.Outage:
		f.Title = "An OUTAGE of " + h.Cluster + ": " + h.Cause
	default:
		f.Title, f.Name = "A pause of "+h.Cluster+": "+h.Cause, ""
	}
	return f
}
