package question

import (
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/pki"
	"muster/provision/inventory"
)

// Rotate is the form for a phase of a CA rotation. apiServers is the number of kube-apiservers that work, or may.
func Rotate(clusters []*inventory.Cluster, next pki.Phase, apiServers int) Form {
	c, names := clusters[0], textfmt.Joined(clusters, func(c *inventory.Cluster) string { return c.Name })
	f := Form{Pause: noPause, Undo: "none; if you answer no, the rotation waits"}
	for _, one := range clusters {
		f.Hosts = append(f.Hosts, one.Hosts...)
		if len(one.Hosts) < len(c.Hosts) {
			c = one
		}
	}
	if f.After = allWork(c); c.Server.Binary != "" { // musterd reloads its files
		f.Pause = restartPause(len(c.Hosts))
	}
	machines := controlPlaneOn(clusters[0])
	switch next {
	case pki.Trusting:
		f.Title = "Step 1 of 3: let all members of " + names + " trust a new CA"
		f.Undo = "none; the old CA stays trusted until step 3"
	case pki.Issuing:
		f.Title = "Step 2 of 3: issue all certificates of " + names + " from the new CA"
		f.First = "give " + clusters[0].PKI.Dir + "/ca.crt to the other clients"
		if machines == "" {
			f.First += ", and restart every kube-apiserver"
		}
		f.Lost = []string{"the access of clients that have not loaded it"}
		return f
	default:
		f.Title = "Step 3 of 3: drop the old CA of " + names
		f.First = "give the other clients new certificates (see muster certs check)"
		f.Lost = []string{"the access and the open requests of clients with old certificates"}
	}
	if machines != "" && apiServers > 0 {
		f.Notes = []string{"the kube-apiserver restarts on " + machines}
		f.Pause = withKubernetes(f.Pause, apiServers)
	}
	return f
}
