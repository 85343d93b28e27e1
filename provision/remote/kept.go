package remote

import (
	"sync"
)

// Kept holds the connections that were closed with an upload that is not installed, and gives them to a
// later Dialer. A run that follows at once then need not send the file again. The zero value is empty.
type Kept struct {
	mu      sync.Mutex
	hosts   map[string]*Host
	dialers []*Dialer // their bastions lead to the hosts
}

func (k *Kept) keep(h *Host) bool {
	uploaded := false
	for range h.stage.sums.Range {
		uploaded = true
	}
	if k == nil || !uploaded {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.hosts == nil {
		k.hosts = map[string]*Host{}
	}
	if k.hosts[h.keptAs] == nil {
		k.hosts[h.keptAs] = h
	}
	return k.hosts[h.keptAs] == h
}

func (k *Kept) keepBastions(d *Dialer) bool {
	if k == nil {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dialers = append(k.dialers, d)
	return len(k.hosts) > 0
}

func (k *Kept) take(key string) *Host {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	h := k.hosts[key]
	delete(k.hosts, key)
	if h == nil || h.conns.alive.Err() != nil {
		return nil
	}
	return h
}

// Close removes the uploads, and closes the connections.
func (k *Kept) Close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	var closing sync.WaitGroup
	for _, h := range k.hosts {
		closing.Go(func() { _ = h.close() }) // the host removes the uploads of a lost connection
	}
	closing.Wait()
	for _, d := range k.dialers {
		_ = d.closeBastions()
	}
	k.hosts, k.dialers = nil, nil
}
