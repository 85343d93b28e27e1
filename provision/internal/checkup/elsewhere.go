package checkup

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/member"
	"muster/provision/membership"
)

// statusAt asks the member at a client URL through a host; nil if none answers with our CA.
func (c *checkup) statusAt(ctx context.Context, from *engine.Host, clientURL string) *clientv3.StatusResponse {
	ctx, cancel := context.WithTimeout(ctx, membership.CallTimeout)
	defer cancel()
	if c.client == nil || !membership.IsListening(ctx, from, clientURL) {
		return nil
	}
	client, err := member.Connect(clientURL, c.client, from.Remote.DialContext)
	if err != nil {
		return nil
	}
	defer client.Close()                       //nolint:errcheck // nothing is lost
	status, _ := client.Status(ctx, clientURL) // nil after an error
	return status
}

// findOutsiders asks the members that no host of the inventory has.
func (c *checkup) findOutsiders(ctx context.Context) {
	at := slices.IndexFunc(c.Answers, func(a Answer) bool { return a.View.Leader != 0 && len(a.View.Members) > 0 })
	if at < 0 {
		return
	}
	for _, m := range c.Answers[at].View.Members {
		ours := slices.ContainsFunc(c.Observation.Hosts, func(h diagnosis.Host) bool {
			return h.MemberID == hexID(m.ID) || h.Member.ID == hexID(m.ID) || slices.Contains(m.PeerURLs, h.PeerURL)
		})
		if ours || len(m.ClientURLs) == 0 {
			continue
		}
		if status := c.statusAt(ctx, c.hosts[at], m.ClientURLs[0]); status != nil && status.Leader != 0 && status.Header.MemberId == m.ID {
			c.Outsiders = append(c.Outsiders, m.Name)
			c.OldInventory = c.OldInventory || !c.droppedOnPurpose(m.Name, m.ClientURLs[0])
		}
	}
}

// droppedOnPurpose reports whether the inventory was saved after this workstation had learned of a
// member, by a command of its own or by the certificate of that member.
func (c *checkup) droppedOnPurpose(name, clientURL string) bool {
	saved := time.Now()
	if info, err := os.Stat(filepath.Join(c.Cluster.Dir(), filepath.Base(c.Cluster.File()))); err == nil && info.Mode().IsRegular() {
		saved = info.ModTime()
	}
	// The times of files are coarse, and a checkout writes them in any order.
	const coarse, checkout = 20 * time.Millisecond, time.Second
	if c.Ledger.Has(clientURL) {
		return !saved.Add(coarse).Before(c.Ledger.MembersChanged)
	}
	file := filepath.Join(c.Cluster.PKI.Dir, "hosts", name, "server.crt")
	text, _ := os.ReadFile(file) // no certificate after an error
	cert := firstCertificate(text)
	info, missing := os.Stat(file)
	u, invalid := url.Parse(clientURL)
	return cert != nil && missing == nil && invalid == nil && cert.VerifyHostname(u.Hostname()) == nil && !saved.Add(checkout).Before(info.ModTime())
}
