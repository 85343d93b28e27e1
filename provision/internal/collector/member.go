package collector

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/report"
	"muster/provision/base/reading"
	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/workstation"
)

func hexID(id uint64) string { return strconv.FormatUint(id, 16) }

func (c *reader) readMember(ctx context.Context, h *Host, to *diagnosis.Host) {
	if h.Remote == nil {
		c.askElsewhere(ctx, h, to)
		return
	}
	c.askOwn(ctx, h, to)
	if facts := to.Facts.OrZero(); facts.Started || to.Member.Present() {
		// After the linearizable request, so that the history is not behind what the ledger has.
		together(
			func() { to.History = ReadHistory(ctx, *h) },
			func() { to.Metrics = ReadMetrics(ctx, *h) },
			func() { to.Condition = readCondition(ctx, h) },
		)
		watchInflow(ctx, h, to, func() { readReady(ctx, h, to) })
	}
	readLog(ctx, h, to)
}

// askOwn asks a member through its own host, and on other routes if that cannot connect to it.
func (c *reader) askOwn(ctx context.Context, h *Host, to *diagnosis.Host) {
	facts, at := to.Facts.OrZero(), h.Serving.ClientURL
	err := absent("the address of the member leads to another machine")
	if at != "" {
		err = through(h).reaches(ctx, c.client, at)
	}
	refused := reading.IsAbsent(err)
	switch {
	case err != nil && !facts.Running && !facts.Unprivileged:
		to.Member = readingOf(diagnosis.Answer{}, absent("no process listens at %s", at))
	case err != nil:
		if to.Member = readingOf(diagnosis.Answer{}, err); !refused || isBound(h.Facts, at) { // a firewall can refuse, too
			c.askElsewhere(ctx, h, to)
		}
		if to.Member.Present() || errors.Is(err, errNoConnection) && isBound(h.Facts, at) {
			fix := cmp.Or(hint.Of(err), "let the host connect to "+at+"; operations and the comparison of the keys need that")
			to.OwnRoute = readingOf(false, hint.Add(errors.New(err.Error()), fix)) // a refusal proves no absence here
		}
	case c.client == nil || facts.Distrusts || facts.CA != "" && !slices.Contains(c.Certificates.OrZero().CAs, facts.CA):
		to.Member = reading.Skipped[diagnosis.Answer](errors.New("the certificates of the workstation cannot be used to ask it"))
		to.Untrusted = true
	default:
		begun := time.Now()
		answer, err := c.look(ctx, through(h), at)
		if c.o.Thorough && answer.Led() && time.Since(begun) >= diagnosis.SlowQuorum {
			answer.QuorumTime = c.quorumTime(ctx, through(h), at)
		}
		answer.OwnRoute = true
		to.Member, to.Untrusted = readingOf(answer, err), errors.As(err, new(rejection))
	}
}

// askElsewhere asks a member through another host and directly. It keeps the reading unless the
// member answers: a firewall may cause any failure on these routes.
func (c *reader) askElsewhere(ctx context.Context, h *Host, to *diagnosis.Host) {
	if c.client == nil {
		return
	}
	routes, at := []route{{}}, h.Serving.ClientURL
	if other := c.anyHost(h); other != nil {
		routes = append(routes, through(other))
	}
	racing, won := context.WithCancel(ctx)
	defer won()
	var first sync.Once
	var all sync.WaitGroup
	for _, r := range routes {
		all.Go(func() {
			if r.reaches(racing, c.client, at) != nil {
				return
			}
			if answer, err := c.look(racing, r, at); err == nil && c.isMemberOf(h, answer.View) {
				first.Do(func() {
					won()
					to.Member, to.Metrics = readingOf(answer, nil), metricsOf(r.get(ctx, c.client, at+"/metrics"))
					to.Condition = decoded[report.Condition](r.get(ctx, c.client, at+report.ConditionPath))
				})
			}
		})
	}
	all.Wait()
}

// isMemberOf reports whether the IDs in an answer are those of the member of a host. TLS has proved
// the CA and the address, which a copy of the cluster can share.
func (c *reader) isMemberOf(h *Host, v etcdclient.View) bool {
	if record := h.Facts.Record; h.Remote != nil {
		return record.ClusterID == hexID(v.ClusterID) && record.MemberID == hexID(v.MemberID)
	}
	var clusters []string
	for _, other := range c.hosts {
		if id := other.Facts.Record.ClusterID; id != "" && other.Remote != nil {
			clusters = append(clusters, id)
		}
	}
	if id := c.Ledger.OrZero().ClusterID; len(clusters) == 0 && id != "" {
		clusters = []string{id}
	}
	named := slices.ContainsFunc(v.Members, func(m *etcdserverpb.Member) bool { return m.ID == v.MemberID && m.Name == h.Name })
	if len(clusters) == 0 {
		return named
	}
	return slices.Contains(clusters, hexID(v.ClusterID)) && (named || len(v.Members) == 0)
}

// rejection is the error of a certificate that the other side does not accept.
type rejection struct{ error }

func (c *reader) look(ctx context.Context, r route, at string) (diagnosis.Answer, error) {
	answer, err := ask(ctx, r, c.client, at, func(ctx context.Context, client *connpool.Client) (diagnosis.Answer, error) {
		var view etcdclient.View
		var err, unread error
		together(
			func() { view, err = etcdclient.Look(ctx, client.Client) },
			func() { // without the client's retries, which wait for a member that does not serve
				_, unread = etcdserverpb.NewKVClient(client.ActiveConnection()).Range(ctx, &etcdserverpb.RangeRequest{Key: []byte("health"), Serializable: true, CountOnly: true})
			},
		)
		return diagnosis.Answer{View: view, Expires: client.Expires(), Denied: isDenial(unread)}, err
	})
	view := answer.View
	switch {
	case err == nil:
	case view.MemberID == 0:
		if rejected := r.rejects(ctx, c.client, at); rejected != nil {
			err = rejection{rejected}
		}
		return diagnosis.Answer{}, err
	case view.Leader == 0:
		answer.Stuck = "no leader"
	default:
		answer.Stuck = "it knows a leader, but a linearizable read fails: " + err.Error()
	}
	return answer, nil
}

// quorumTime returns how much longer a read takes that needs a majority, as each write does. So the way
// from the workstation does not count. It is the least of some attempts, or 0 if one fails.
func (c *reader) quorumTime(ctx context.Context, r route, at string) time.Duration {
	const attempts = 3
	read := func(options ...clientv3.OpOption) (time.Duration, error) {
		return ask(ctx, r, c.client, at, func(ctx context.Context, client *connpool.Client) (time.Duration, error) {
			begun := time.Now()
			_, err := client.Get(ctx, "health", append(options, clientv3.WithCountOnly())...)
			return time.Since(begun), err
		})
	}
	var waits []time.Duration
	for range attempts {
		var agreed, local time.Duration
		var failed, unread error
		together(func() { agreed, failed = read() }, func() { local, unread = read(clientv3.WithSerializable()) })
		if failed != nil || unread != nil || agreed-local < diagnosis.SlowQuorum {
			return 0
		}
		waits = append(waits, agreed-local)
	}
	return slices.Min(waits)
}

func contentsOf(ctx context.Context, client *connpool.Client) (diagnosis.Contents, error) {
	got, err := client.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithCountOnly(), clientv3.WithSerializable())
	if err != nil {
		return diagnosis.Contents{}, err
	}
	found := diagnosis.Contents{ClusterID: hexID(got.Header.ClusterId), Revision: got.Header.Revision, Keys: got.Count}
	list, err := client.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return diagnosis.Contents{}, err
	}
	for _, m := range list.Members {
		if len(m.ClientURLs) > 0 {
			found.Members = append(found.Members, workstation.Member{ClusterID: found.ClusterID, Name: m.Name, ClientURL: m.ClientURLs[0]})
		}
	}
	return found, nil
}
