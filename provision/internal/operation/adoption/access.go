package adoption

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/pki"
	"muster/provision/internal/engine"
)

// access is how muster asks the old members, which may have other URLs and certificates than the new ones.
type access struct {
	// roots are their CA and their own certificates.
	roots []byte
	// ca and names decide which clients they accept, and ofHost is such a client.
	ca     []byte
	names  string
	ofHost pki.Pair
	// temporary stands for muster's certificate until that exists.
	temporary pki.Pair
	// certs are their certificates, by host.
	certs map[string][]byte
}

// readAccess reads the files that the old members use, whether they run or not.
func (a oldCluster) readAccess(ctx context.Context) (err error) {
	a.access = access{certs: map[string][]byte{}}
	for _, h := range a.Only(func(h *engine.Host) bool { return a.adoption(h).Cert != "" }) {
		old := a.adoption(h)
		files, err := h.ReadSecret(ctx, "read the certificates of the old etcd", []string{old.CA, old.Cert, old.ClientCert, old.ClientKey})
		if err != nil {
			return engine.OnHost(h.Name, err)
		}
		a.access.roots, a.access.certs[h.Name] = joinPEM(a.access.roots, files[old.CA], files[old.Cert]), files[old.Cert]
		a.access.ca, a.access.names = files[old.CA], old.ClientNames
		if len(files[old.ClientKey]) > 0 && accepts(files[old.CA], old.ClientNames, files[old.ClientCert]) {
			a.access.ofHost = pki.Pair{Cert: files[old.ClientCert], Key: files[old.ClientKey]}
		}
	}
	if a.access.temporary, err = a.PKI.ValidClient(); err == nil {
		return nil
	}
	if a.access.temporary, err = pki.TemporaryClient(a.examination().oldCA(), a.CAKey); err != nil { // checkKey reports it
		a.access.temporary, err = pki.TemporaryClient(nil, nil)
	}
	return err
}

func (a oldCluster) ownClient() pki.Pair {
	if own := a.Desired.Bundle.HealthcheckClient; len(own.Cert) > 0 {
		return own
	}
	return a.access.temporary
}

func (a oldCluster) oldAcceptsOwn() bool {
	return len(a.access.ca) == 0 || accepts(a.access.ca, a.access.names, a.ownClient().Cert)
}

// byCertificate reports whether the old members take the user from muster's certificate.
func (a oldCluster) byCertificate() bool {
	return a.oldAcceptsOwn() && !a.adoption(a.Hosts[0]).NoCertUsers
}

// askOld directs later conversations to the old members.
func (a oldCluster) askOld() {
	a.askNew()
	if !a.oldAcceptsOwn() && len(a.access.ofHost.Cert) > 0 {
		a.Members.Client = a.access.ofHost
	}
	a.Members.CA, a.Members.RootPassword = joinPEM(a.Members.CA, a.access.roots), a.RootPassword
	for _, h := range a.Only(func(h *engine.Host) bool { return !a.inPlace(h) }) {
		h.Serving.ClientURL = cmp.Or(a.adoption(h).ClientURL, h.Serving.ClientURL)
	}
}

// askNew directs later conversations to the new members.
func (a oldCluster) askNew() {
	a.Members.CA, a.Members.Client, a.Members.RootPassword = a.Desired.Bundle.CA, a.ownClient(), ""
	if len(a.Members.CA) == 0 { // a configuration needs a root, also for members without TLS
		a.Members.CA = a.Members.Client.Cert
	}
	for _, h := range a.Only(func(h *engine.Host) bool { return !runsNew(h) }) {
		h.Serving = h.Want.Member
	}
}

// runsNew reports whether the new member ran when the facts were read.
func runsNew(h *engine.Host) bool {
	return h.Facts.Unit.Running() && (!h.Unit().IsPod() || !h.Facts.Unit.NeedsReload || h.Facts.Adoption.Done)
}

// askRunning chooses between askOld and askNew. In a move the two kinds never run at the same time.
func (a oldCluster) askRunning() {
	if slices.ContainsFunc(a.Hosts, runsNew) && !a.InPlace() {
		a.askNew()
	} else {
		a.askOld()
	}
}

// lacksUser reports whether the new members would refuse muster.
func (a oldCluster) lacksUser() bool {
	proved := a.byCertificate() && a.RootPassword == ""
	return a.rights.Authenticates && !a.rights.MusterIsRoot && !proved
}

// AddUser gives muster's certificate the role root, if the cluster has authentication.
func (a *Adoption) AddUser(ctx context.Context) error {
	if !a.oldCluster().lacksUser() {
		return nil
	}
	c, err := a.Members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	client, err := c.ClientOf(a.oldCluster().answering()[0])
	if err != nil {
		return err
	}
	err = c.Until(ctx, "add the user "+pki.HealthcheckUser, func(ctx context.Context) error {
		_, err := client.UserAddWithOptions(ctx, pki.HealthcheckUser, "", &clientv3.UserAddOptions{NoPassword: true})
		if err == nil || errors.Is(err, rpctypes.ErrUserAlreadyExist) {
			_, err = client.UserGrantRole(ctx, pki.HealthcheckUser, "root")
		}
		return err
	})
	if err == nil {
		a.Changed("user", "added the user "+pki.HealthcheckUser+" with the role root")
	}
	return err
}

// answering returns the hosts whose members had a leader in the survey.
func (a oldCluster) answering() []*engine.Host {
	return a.Only(func(h *engine.Host) bool { return a.Observer.Roster.Views[h.Name].Leader != 0 })
}
