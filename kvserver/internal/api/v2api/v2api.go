// Package v2api serves etcd's v2 HTTP API as etcd 3.4 and 3.5 do with --enable-v2: keys,
// members, statistics, users and roles. The data is part of the replicated state, even
// if no member serves this API. DESIGN.md of package v2tree describes it.
package v2api

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v2error"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/base/memberid"
	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/machine/auth"
)

// Replica replicates requests and knows the cluster.
type Replica interface {
	Propose(ctx context.Context, request *pb.InternalRaftRequest) (replica.Outcome, error)
	Reconfigure(ctx context.Context, change replica.Change) (replica.Changed, error)
	Linearize(ctx context.Context) error
	Ready() <-chan struct{}
	Status() replica.Status
	Member() uint64
	Cluster() uint64
}

// Store is the local state of this member.
type Store interface {
	V2() machine.V2
	Members() []machine.Member
	Membership() machine.Membership
	// Auth returns the v3 users.
	Auth() *auth.State
}

// Config contains the parts that the API needs. All fields are required.
type Config struct {
	Replica Replica
	Store   Store
	// Name is the name of this member.
	Name string
	// Timeout limits a request that is not a watch.
	Timeout time.Duration
	// MaxRequestBytes bounds an encoded write.
	MaxRequestBytes int
	// Responses bounds the memory of large responses. Requests count in the account of their context.
	Responses *budget.Budget
	// ClientCertAuth allows clients to identify themselves by the common name of their
	// certificate.
	ClientCertAuth bool
	// BcryptCost is the cost of password hashes, 4 to 31.
	BcryptCost int
	// Metrics are the source of the statistics. Counts are the metrics of this API.
	Metrics *metrics.Replica
	Counts  *metrics.V2
	Logger  *slog.Logger
}

// Path is the prefix of all paths of this API.
const Path = "/v2/"

const (
	keysPath    = Path + "keys"
	membersPath = Path + "members"
	statsPath   = Path + "stats"
	authPath    = Path + "auth"
)

// API serves the requests below Path. Call Close at the end.
type API struct {
	http.Handler
	hub     *hub
	stats   *statistics
	closing sync.Once
}

// New returns the API of a server.
func New(config Config) *API {
	c := &core{Config: config, hub: newHub(config.Store.V2()), requests: &requests{}}
	users := &users{core: c}
	stats := newStatistics(c)
	keys, members, accounts := &keysHandler{c, users}, &membersHandler{c, users}, &authHandler{c, users}
	mux := http.NewServeMux()
	mux.Handle(keysPath, keys)
	mux.Handle(keysPath+"/", keys)
	mux.Handle(membersPath, members)
	mux.Handle(membersPath+"/", members)
	mux.HandleFunc(Path+"machines", c.machines)
	mux.HandleFunc(statsPath+"/store", getOnly(stats.writes))
	mux.HandleFunc(statsPath+"/self", getOnly(stats.self))
	mux.HandleFunc(statsPath+"/leader", getOnly(stats.leading))
	mux.HandleFunc(authPath+"/roles", accounts.roles)
	mux.HandleFunc(authPath+"/roles/", accounts.roles)
	mux.HandleFunc(authPath+"/users", accounts.users)
	mux.HandleFunc(authPath+"/users/", accounts.users)
	mux.HandleFunc(authPath+"/enable", accounts.enable)
	return &API{Handler: clean(c.counted(mux)), hub: c.hub, stats: stats}
}

// clean redirects requests whose path contains dots or empty parts, as etcd 3.4 does.
// net/http no longer does this for escaped paths, and a path such as /v2/keys/../auth
// would expose internal data.
func clean(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		wanted := path.Clean("/" + r.URL.Path)
		if strings.HasSuffix(r.URL.Path, "/") && wanted != "/" {
			wanted += "/"
		}
		if wanted != r.URL.Path {
			to := url.URL{Path: wanted, RawQuery: r.URL.RawQuery}
			http.Redirect(w, r, to.String(), http.StatusMovedPermanently)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// Close ends all watches.
func (a *API) Close() {
	a.closing.Do(func() {
		a.hub.close()
		a.stats.close()
	})
}

// core is shared by all handlers.
type core struct {
	Config
	hub      *hub
	requests *requests
}

func (c *core) cluster() string { return types.ID(c.Replica.Cluster()).String() }

func allowed(w http.ResponseWriter, method string, methods ...string) bool {
	if slices.Contains(methods, method) {
		return true
	}
	w.Header().Set("Allow", strings.Join(methods, ","))
	http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
	return false
}

func getOnly(handle http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if allowed(w, r.Method, http.MethodGet) {
			handle(w, r)
		}
	}
}

// httpError is etcd's format of errors that are not about keys.
type httpError struct {
	status  int
	Message string `json:"message"`
}

func (e *httpError) Error() string { return e.Message }

func refuse(status int, message string) *httpError { return &httpError{status, message} }

var errNoCredentials = refuse(http.StatusUnauthorized, "Insufficient credentials")

// writeError sends an error that is not about keys. An error without an equivalent in
// etcd is only logged.
func (c *core) writeError(w http.ResponseWriter, r *http.Request, err error) {
	if refused, ok := errors.AsType[*v2error.Error](err); ok {
		_ = refused.WriteTo(w)
		return
	}
	var known *httpError
	if !errors.As(err, &known) {
		c.Logger.Warn("v2 request failed", "path", r.URL.Path, "from", r.RemoteAddr, "error", err)
		known = refuse(http.StatusInternalServerError, "Internal Server Error")
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(known.status)
	if body, err := json.Marshal(known); err == nil {
		_, _ = w.Write(body)
	}
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only when the client has gone
}

// serverError returns etcd's text for an error.
func serverError(err error) string {
	for _, known := range []struct {
		ours error
		text string
	}{
		{replica.ErrTimeout, "etcdserver: request timed out"},
		{context.DeadlineExceeded, "etcdserver: request timed out"},
		{replica.ErrLeaderLost, "etcdserver: request timed out, possibly due to previous leader failure"},
		{replica.ErrStopped, "etcdserver: server stopped"},
		{machine.ErrClosed, "etcdserver: server stopped"},
		{context.Canceled, "etcdserver: request cancelled"},
		{replica.ErrTooManyRequests, "etcdserver: too many requests"},
	} {
		if errors.Is(err, known.ours) {
			return known.text
		}
	}
	return err.Error()
}

func (c *core) machines(w http.ResponseWriter, r *http.Request) {
	if !allowed(w, r.Method, http.MethodGet, http.MethodHead) {
		return
	}
	var urls []string
	for _, member := range c.Store.Members() {
		urls = append(urls, member.ClientURLs...)
	}
	slices.Sort(urls)
	_, _ = w.Write([]byte(strings.Join(urls, ", ")))
}

// checkPeerURLs returns the peer URLs of a request in their normal form.
func checkPeerURLs(urls []string) ([]string, error) {
	checked, err := memberid.CheckPeerURLs(urls)
	if err != nil {
		// Return etcd's error text if etcd refuses the URLs too.
		if _, theirs := types.NewURLs(urls); theirs != nil {
			err = theirs
		}
		return nil, refuse(http.StatusBadRequest, err.Error())
	}
	return checked, nil
}
