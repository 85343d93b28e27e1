package checkup

import (
	"context"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/report"
	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/member"
	"muster/provision/membership"
	"muster/provision/observed"
	"muster/provision/plan"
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

// cloneOf returns the client URL in the unit of a host if its member answers there from another
// machine. No later step of the operation talks to that machine.
func (c *checkup) cloneOf(ctx context.Context, h *engine.Host) string {
	installed := plan.Addresses(h.Facts.Files[h.Unit().Path].Text, h.Want.Member)
	at := installed.ClientURL
	if h.Facts.Record.MemberID == "" || h.Remote.Privilege().Problem != "" || at == h.Want.Member.ClientURL && listens(h.Facts, at) {
		return ""
	}
	if status := c.statusAt(ctx, h, at); status == nil || hexID(status.Header.MemberId) != h.Facts.Record.MemberID {
		return ""
	}
	started := func(base string) float64 {
		body, _ := getURL(ctx, h, c.client, base+"/metrics") // 0 if it is unknown
		return parseMetrics(body)[report.ProcessStart]
	}
	// The member may have started since the facts were read, or may restart meanwhile.
	before := started(at)
	again := &engine.Host{Want: h.Want, Remote: h.Remote}
	if converge.Glance(ctx, again) != nil {
		return ""
	}
	own := started(installed.MetricsURL)
	local := listens(again.Facts, at)
	if own != 0 && before != 0 { // this also holds behind NAT, and for a name that leads to another machine
		local = own == before && listens(again.Facts, installed.MetricsURL)
	}
	if local || started(at) != before {
		return ""
	}
	if h.Serving = h.Want.Member; h.Serving.ClientURL == at {
		h.Serving.ClientURL = ""
	}
	return at
}

// listens reports whether a process on the host can be the one that answers at a URL.
func listens(f observed.Facts, text string) bool {
	u, err := url.Parse(text)
	if err != nil || f.SocketsUnknown {
		return len(f.Unit.MainPIDs) > 0
	}
	ip, notIP := netip.ParseAddr(u.Hostname())
	return slices.ContainsFunc(f.Sockets, func(s observed.Socket) bool {
		own := s.Address.Addr().Unmap()
		return strconv.Itoa(int(s.Address.Port())) == u.Port() && (notIP != nil || own == ip.Unmap() || own.IsUnspecified())
	})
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
