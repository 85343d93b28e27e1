package v2api_test

import (
	"bufio"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"muster/kvserver"
	"muster/kvserver/test/support/etcd34"
	"muster/kvserver/test/support/inprocess"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/randomtest"
)

var (
	seeds    = flag.Int("v2api.seeds", 1, "how many random histories are compared")
	requests = flag.Int("v2api.requests", 400, "requests of a random history")
	first    = flag.Uint64("v2api.seed", 0, "seed of the first random history; 0 draws one")
)

// patience is the deadline for everything, long enough for a busy machine.
const patience = time.Minute

// startMusterd starts a cluster of one member and returns its client URL.
func startMusterd(t *testing.T, change func(*kvserver.Config)) (*kvserver.Server, string) {
	t.Helper()
	servers, endpoints := inprocess.StartCluster(t, 1, func(_ int, c *kvserver.Config) {
		c.EnableV2 = true
		if change != nil {
			change(c)
		}
	})
	return servers[0], endpoints[0]
}

// pair contains the client URLs of etcd 3.4 and musterd.
type pair struct{ etcd, ours string }

func startPair(t *testing.T) pair {
	t.Helper()
	etcd := etcd34.Start(t, "http://"+loopback.Address(t))[0]
	_, ours := startMusterd(t, nil)
	return pair{etcd, ours}
}

// request is sent to both servers.
type request struct {
	method, path string
	form         string // in the body, unless it is JSON
	login        string // name:password
}

func (r request) String() string {
	return strings.TrimSpace(r.method + " " + r.path + " " + r.form + " " + r.login)
}

// ask sends the request and returns status, headers and body.
func (r request) ask(t *testing.T, endpoint string) (int, http.Header, string) {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), r.method, endpoint+r.path, strings.NewReader(r.form))
	if err != nil {
		t.Fatal(err)
	}
	q.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if strings.HasPrefix(r.form, "{") {
		q.Header.Set("Content-Type", "application/json")
	}
	if name, password, ok := strings.Cut(r.login, ":"); ok {
		q.SetBasicAuth(name, password)
	}
	client := http.Client{Timeout: patience, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	resp, err := client.Do(q)
	if err != nil {
		t.Fatalf("%v: %v", r, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("%v: %v", r, err)
	}
	return resp.StatusCode, resp.Header, string(body)
}

var (
	expiration = regexp.MustCompile(`"expiration":"[^"]*"`)
	ttl        = regexp.MustCompile(`"ttl":(-?[0-9]+)`)
	late       = regexp.MustCompile(`,"ttl":-[0-9]+`) // by how much something was removed too late
	identity   = regexp.MustCompile(`\b[0-9a-f]{13,16}\b`)
	address    = regexp.MustCompile(`127\.[0-9.]+:[0-9]+`)
)

// describe formats an answer without the parts that differ between two servers. It sorts
// lists whose order has no meaning.
func (r request) describe(status int, header http.Header, body string) string {
	var b strings.Builder
	fmt.Fprintln(&b, status)
	for _, name := range slices.Sorted(func(yield func(string) bool) {
		for name := range header {
			if !yield(name) {
				return
			}
		}
	}) {
		value := strings.Join(header[name], ",")
		switch name {
		case "Date":
			continue
		case "X-Raft-Index", "X-Raft-Term", "X-Etcd-Cluster-Id", "Content-Length":
			value = "some"
		}
		fmt.Fprintf(&b, "%s: %s\n", name, value)
	}
	b.WriteString(mask(body, !strings.Contains(r.path, "sorted=true")))
	return b.String()
}

func mask(body string, sort bool) string {
	if sort && strings.Contains(body, `"nodes":`) {
		body = sortNodes(body)
	}
	body = expiration.ReplaceAllString(body, `"expiration":"E"`)
	body = late.ReplaceAllString(body, "")
	// For a byte that is not UTF-8, the Go that built etcd 3.4 writes the same character as an escape.
	body = strings.ReplaceAll(body, `\ufffd`, "\ufffd")
	body = ttl.ReplaceAllString(body, `"ttl":T`)
	return address.ReplaceAllString(identity.ReplaceAllString(body, "ID"), "ADDRESS")
}

func sortNodes(body string) string {
	var event struct {
		Action string `json:"action"`
		Node   *node  `json:"node"`
	}
	decoder := json.NewDecoder(strings.NewReader(body))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&event); err != nil {
		return fmt.Sprintf("%v: %s", err, body)
	}
	event.Node.sort()
	sorted, err := json.Marshal(event)
	if err != nil {
		return err.Error()
	}
	return string(sorted)
}

type node struct {
	Key        string  `json:"key,omitempty"`
	Value      *string `json:"value,omitempty"`
	Dir        bool    `json:"dir,omitempty"`
	Expiration string  `json:"expiration,omitempty"`
	TTL        int     `json:"ttl,omitempty"`
	Nodes      []*node `json:"nodes,omitempty"`
	Modified   uint64  `json:"modifiedIndex,omitempty"`
	Created    uint64  `json:"createdIndex,omitempty"`
}

func (n *node) sort() {
	slices.SortFunc(n.Nodes, func(a, b *node) int { return strings.Compare(a.Key, b.Key) })
	for _, child := range n.Nodes {
		child.sort()
	}
}

// bufferedBytes is the longest body for which net/http sets Content-Length.
const bufferedBytes = 2048

// ignoreLengthNearLimit removes Content-Length if only one answer has it and that answer is almost too long for it.
// Times are written without trailing zeros, so equal answers of two servers differ by some bytes.
func ignoreLengthNearLimit(a, b http.Header) {
	const name, near = "Content-Length", 128
	lengths := slices.Concat(a[name], b[name])
	if len(lengths) != 1 {
		return
	}
	if length, err := strconv.Atoi(lengths[0]); err == nil && length > bufferedBytes-near && length <= bufferedBytes {
		a.Del(name)
		b.Del(name)
	}
}

// compare sends the request to both servers and compares the answers. It returns
// musterd's.
func (p pair) compare(t *testing.T, r request) (status int, body string) {
	t.Helper()
	etcdStatus, etcdHeader, etcdBody := r.ask(t, p.etcd)
	status, header, body := r.ask(t, p.ours)
	ignoreLengthNearLimit(etcdHeader, header)
	if diff := cmp.Diff(r.describe(etcdStatus, etcdHeader, etcdBody), r.describe(status, header, body)); diff != "" {
		t.Fatalf("%v: the answers differ (-etcd +musterd)\n%s", r, diff)
	}
	return status, body
}

// TestLikeEtcd sends random requests to etcd 3.4 and musterd and compares all answers
// and the events of several watches.
func TestLikeEtcd(t *testing.T) {
	start := *first
	if start == 0 {
		start = randomtest.Seed(t)
	}
	for i := range *seeds {
		seed := start + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			p := startPair(t)
			watched := []string{"/", "/a", "/a/b", "/_h", "/a/_h", "/ab"}
			var watches [][2]*stream
			for _, at := range watched {
				for _, recursive := range []bool{false, true} {
					query := fmt.Sprintf("/v2/keys%s?wait=true&stream=true&recursive=%v", at, recursive)
					watches = append(watches, [2]*stream{watch(t, p.etcd+query), watch(t, p.ours+query)})
				}
			}
			g := &generator{rand.New(rand.NewPCG(seed, 1))}
			for range *requests {
				p.compare(t, g.request())
			}
			// Each watch ends when its own path gets the value "end".
			for _, name := range []string{"a", "b", "ab", "_h", "d"} {
				p.compare(t, request{method: "DELETE", path: "/v2/keys/" + name + "?recursive=true"})
			}
			end := func(at string) { p.compare(t, request{method: "PUT", path: "/v2/keys" + at, form: "value=end"}) }
			for _, at := range []string{"/a/b", "/a/_h", "/_h", "/ab"} {
				end(at)
			}
			p.compare(t, request{method: "DELETE", path: "/v2/keys/a?recursive=true"})
			end("/a")
			end("/end")
			for i, pair := range watches {
				at, recursive := watched[i/2], i%2 == 1
				last := fmt.Sprintf(`"key":%q,"value":"end"`, at)
				if at == "/" {
					if !recursive {
						continue // nothing happens to the root itself
					}
					last = `"key":"/end"`
				}
				want, got := pair[0].until(t, last), pair[1].until(t, last)
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("watch %s, recursive %v (-etcd +musterd):\n%s", at, recursive, diff)
				}
			}
		})
	}
}

// stream contains the events of a watch.
type stream struct {
	mu    sync.Mutex
	lines []string
	more  chan struct{}
}

func watch(t *testing.T, address string) *stream {
	t.Helper()
	q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(q)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	s := &stream{more: make(chan struct{}, 1)}
	go func() {
		scanner := bufio.NewScanner(resp.Body)
		for scanner.Scan() {
			s.add(mask(scanner.Text(), true))
		}
	}()
	return s
}

func (s *stream) add(line string) {
	s.mu.Lock()
	s.lines = append(s.lines, line)
	s.mu.Unlock()
	select {
	case s.more <- struct{}{}:
	default:
	}
}

// until waits for an event that contains a text, and returns all events up to it.
func (s *stream) until(t *testing.T, last string) []string {
	t.Helper()
	for deadline := time.After(patience); ; {
		s.mu.Lock()
		lines := slices.Clone(s.lines)
		s.mu.Unlock()
		if i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, last) }); i >= 0 {
			return lines[:i+1]
		}
		select {
		case <-s.more:
		case <-deadline:
			t.Fatalf("the last event has not come, but %s", strings.Join(lines, "\n"))
		}
	}
}

// generator creates random requests for a few paths.
type generator struct{ *rand.Rand }

func (g *generator) one(of ...string) string { return of[g.IntN(len(of))] }

func (g *generator) key() string {
	at := "/v2/keys"
	for range 1 + g.IntN(3) {
		at = path.Join(at, g.one("a", "b", "ab", "_h", "d"))
	}
	if g.IntN(50) == 0 {
		return "/v2/keys" + g.one("", "/")
	}
	return at
}

func (g *generator) request() request {
	form := url.Values{}
	add := func(chance int, name string, values ...string) {
		if g.IntN(chance) == 0 {
			form.Set(name, g.one(values...))
		}
	}
	at := g.key()
	switch g.IntN(10) {
	case 0, 1, 2:
		add(2, "recursive", "true", "false", "1", "nonsense")
		form.Set("sorted", "true")
		add(4, "quorum", "true", "false", "x")
		return request{method: g.one("GET", "GET", "HEAD"), path: at + "?" + form.Encode()}
	case 3, 4:
		add(2, "recursive", "true")
		add(3, "dir", "true", "true", "false")
		add(5, "prevValue", "x", "y", "")
		add(6, "prevIndex", fmt.Sprint(4+g.IntN(400)), "0", "nonsense")
		return request{method: "DELETE", path: at + "?" + form.Encode()}
	case 5:
		add(2, "value", "x", "y", "<&>\u2028é")
		add(6, "ttl", "1000", "nonsense")
		add(10, "dir", "true")
		return request{method: "POST", path: at, form: form.Encode()}
	case 6:
		return request{method: "PUT", path: at, form: "refresh=true&ttl=1000" + g.one("", "&prevExist=true", "&prevValue=x")}
	default:
		add(2, "value", "x", "y", "", "\xff")
		add(5, "ttl", "1000", "100", "", "-1")
		add(4, "dir", "true", "false")
		add(5, "prevExist", "true", "false", "2")
		add(5, "prevValue", "x", "y", "")
		add(8, "prevIndex", fmt.Sprint(4+g.IntN(400)), "18446744073709551616")
		add(8, "refresh", "true", "false", "?")
		add(12, "noValueOnSuccess", "true")
		add(40, "wait", "true")
		return request{method: "PUT", path: at, form: form.Encode()}
	}
}
