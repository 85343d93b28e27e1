package remote

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// A fingerprint does not show the type of its key, and each type takes a connection. sshd penalizes
// connections without a login, so the result of the search is kept. It never makes muster trust a key.

// refusalTime is how long a search that has found no key is not repeated. The penalties of sshd last ten minutes.
const refusalTime = 15 * time.Minute

// cacheFile is empty if there is nothing to remember.
func (c *hostKeyCheck) cacheFile() string {
	if c.dial.opts.CacheDir == "" || len(c.offers) < 2 {
		return ""
	}
	return filepath.Join(c.dial.opts.CacheDir, fmt.Sprintf("host-key-%.16x", sha256.Sum256([]byte(c.hop.address()+" "+c.hop.trust.fingerprint))))
}

func (c *hostKeyCheck) cache(text string) { c.save(c.cacheFile(), []byte(text)) }

func (c *hostKeyCheck) save(file string, text []byte) {
	if file == "" {
		return
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, text, 0o600)); err != nil {
		c.dial.opts.Log.Debug("write to the cache", "error", err)
	}
}

func (c *hostKeyCheck) cached() string {
	text, _ := os.ReadFile(c.cacheFile()) // without it the search is repeated
	return string(text)
}

// offerOnly ends the search before it begins, if an offer asks for that type of key first.
func (c *hostKeyCheck) offerOnly(keyType string) {
	if at := slices.IndexFunc(c.offers, func(offer []string) bool { return plainType(offer[0]) == keyType }); at >= 0 {
		c.offers = c.offers[at : at+1]
	}
}

// rememberRefusal takes the error of the first connection of a search.
func (c *hostKeyCheck) rememberRefusal(first error) {
	if refused := new(HostKeyError); errors.As(first, &refused) {
		c.cache(refused.Fingerprint)
	}
}

// wasRefused reports whether a recent search has begun with the same key, and has found no other one.
func (c *hostKeyCheck) wasRefused(first error) bool {
	refused := new(HostKeyError)
	info, err := os.Stat(c.cacheFile())
	return err == nil && time.Since(info.ModTime()) < refusalTime && errors.As(first, &refused) && c.cached() == refused.Fingerprint
}
