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
