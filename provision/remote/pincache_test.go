package remote

import (
	"errors"
	"testing"

	"golang.org/x/crypto/ssh"
)

func TestTheSearchForAPinnedKeyIsNotRepeated(t *testing.T) {
	w := newWorkstation(t)
	preferred, _ := ed25519Key(t)
	outdated, _ := ed25519Key(t)
	second := ecdsaKey(t)
	s, cache := newServer(t, w.key.PublicKey(), preferred, second), t.TempDir()
	for name, c := range map[string]struct {
		pinned ssh.Signer
		want   error
	}{"outdated": {outdated, ErrHostKey}, "of another type": {second, nil}, "preferred": {preferred, nil}} {
		target := s.target("controller-0")
		target.HostKey = ssh.FingerprintSHA256(c.pinned.PublicKey())
		for range 2 {
			s.accepted.Store(0)
			d := w.dialer()
			d.opts.CacheDir = cache
			h, err := d.Dial(testContext(t), target)
			if !errors.Is(err, c.want) {
				t.Fatalf("%s: %v", name, err)
			} else if err == nil {
				_ = h.Close()
			}
		}
		if n := s.accepted.Load(); n != 1 {
			t.Errorf("%s: the second login takes %d connections", name, n)
		}
	}
}

func TestAPinnedKeyThatHasWorkedIsRefusedInOneConnection(t *testing.T) {
	w := newWorkstation(t)
	first, _ := ed25519Key(t)
	second := ecdsaKey(t)
	s, cache := newServer(t, w.key.PublicKey(), first, second), t.TempDir()
	target := s.target("controller-0")
	target.HostKey = ssh.FingerprintSHA256(first.PublicKey())
	dial := func() (*Host, error) {
		d := w.dialer()
		d.opts.CacheDir = cache
		return d.Dial(testContext(t), target)
	}
	h, err := dial()
	if err != nil {
		t.Fatal(err)
	}
	_ = h.Close()
	s.conns.Wait()
	reinstalled, _ := ed25519Key(t)
	s.config.AddHostKey(reinstalled)
	s.accepted.Store(0)
	if _, err := dial(); !errors.Is(err, ErrHostKey) || s.accepted.Load() != 1 {
		t.Errorf("after %d connections: %v", s.accepted.Load(), err)
	}
}
