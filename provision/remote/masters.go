package remote

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/provision/remote/internal/openssh"
)

// Masters holds the logins that were made through OpenSSH, so that several Dialers ask for a password or
// a code only once. The zero value is empty.
type Masters struct {
	asking sync.Mutex // one question at a time
	// A server limits the time from the connection to the login (LoginGraceTime), so a login that may ask
	// connects only when the one before has its answers. These are for new masters, and for ProxyCommands.
	masterTurn, proxyTurn turn
	// quietProxy is set once a ProxyCommand has connected without a question.
	quietProxy atomic.Bool
	warned     sync.Map
	// advanced is the last Dialer with Options.Advance, until the next one resumes it.
	advanced     atomic.Pointer[Dialer]
	advanceEnded atomic.Pointer[time.Time]

	mu      sync.Mutex
	servers map[string]*serverLogins // by route
	// carriers have bastions through which a master is connected.
	carriers []*Dialer
}

// refusalPause keeps a caller that waits for a host from repeating a refused login every second.
const refusalPause = 30 * time.Second

// serverLogins is what a command knows about the logins to one server.
type serverLogins struct {
	starting turn // taken while a master is added
	// ownWorked is set once the own client has logged in.
	ownWorked atomic.Bool
	// failed is the login of a Dialer with Options.Advance, if it has failed.
	failed atomic.Pointer[failedLogin]

	mu        sync.Mutex
	masters   []*openssh.Master
	opened    []*Host // that a Dialer with Options.Advance has left
	refusal   error
	refusedAt time.Time
	triedAt   time.Time
}

// turn is a mutex for which a caller waits only as long as its context lasts.
type turn struct {
	once  sync.Once
	taken chan struct{}
}

// take returns the function that ends the turn. That may be called several times.
func (t *turn) take(ctx context.Context) (end func(), err error) {
	t.once.Do(func() { t.taken = make(chan struct{}, 1) })
	select {
	case t.taken <- struct{}{}:
		return sync.OnceFunc(func() { <-t.taken }), nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

func (m *Masters) of(route []hop) *serverLogins {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.servers == nil {
		m.servers = map[string]*serverLogins{}
	}
	key := routeKey(route)
	if m.servers[key] == nil {
		m.servers[key] = &serverLogins{}
	}
	return m.servers[key]
}

func (m *Masters) addCarrier(d *Dialer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.carriers = append(m.carriers, d)
}

func (m *Masters) needs(d *Dialer) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.carriers, d)
}

// Close ends the masters that muster has started. Those of the user keep running.
func (m *Masters) Close() {
	m.closeOpened()
	if d := m.advanced.Swap(nil); d != nil {
		m.addCarrier(d)
	}
	m.mu.Lock()
	servers, carriers := m.servers, m.carriers
	m.servers, m.carriers = nil, nil
	m.mu.Unlock()
	var closing sync.WaitGroup
	for _, s := range servers {
		s.mu.Lock()
		for _, master := range s.masters {
			closing.Go(master.Close)
		}
		s.mu.Unlock()
	}
	closing.Wait()
	for _, d := range carriers {
		_ = d.closeBastions()
	}
}

// existing returns a master that the caller does not have yet, or a recent refusal, or neither.
func (s *serverLogins) existing(used []*openssh.Master) (*openssh.Master, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, master := range s.masters {
		if master.Alive() && !slices.Contains(used, master) {
			return master, nil
		}
	}
	if time.Since(s.refusedAt) < refusalPause {
		return nil, s.refusal
	}
	return nil, nil
}

func (s *serverLogins) add(master *openssh.Master) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.masters = append(s.masters, master)
}

func (s *serverLogins) refuse(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusal, s.refusedAt = err, time.Now()
}

func (s *serverLogins) hadMaster() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.masters) > 0
}

// firstAttempt returns the time of its first call.
func (s *serverLogins) firstAttempt() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.triedAt.IsZero() {
		s.triedAt = time.Now()
	}
	return s.triedAt
}
