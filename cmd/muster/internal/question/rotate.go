package question

import (
	"strings"

	"muster/cmd/muster/internal/inventories"
	"muster/pki"
	"muster/provision/inventory"
)

// Rotate is the form for the phase of a CA rotation that follows the one that has ended.
func Rotate(clusters []*inventory.Cluster, ended pki.Phase) Form {
	c, names := clusters[0], strings.Join(inventories.Names(clusters), ", ")
	f := Form{
		Title: "Step 2 of 3: issue all certificates of " + names + " from the new CA",
		First: "give " + c.PKI.Dir + "/ca.crt to the other clients",
		Lost:  []string{"the access of clients that have not loaded it"},
		Pause: "none", Undo: "none; if you answer no, the rotation waits",
	}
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
	if machines == "" {
		f.First += ", and restart every kube-apiserver"
	}
	if ended == pki.Trusting {
		return f
	}
	f.Title = "Step 3 of 3: drop the old CA of " + names
	f.First = "give the other clients new certificates (see muster certs check)"
	f.Lost[0] = "the access and the open requests of clients with old certificates"
	if machines != "" {
		f.Notes = []string{"the kube-apiserver restarts on " + machines}
	}
	return f
}
