package remote

import (
	"context"
	"strings"
)

// spelling returns the name under which the configuration knows a host. Patterns after Host tell
// capitals from small letters, and DNS does not, so the name in small letters counts unless more
// is configured for the name as it is written.
func (c clientConfig) spelling(ctx context.Context, t Target, defaultUser string) string {
	written, lower := t.Address, strings.ToLower(t.Address)
	if written == lower {
		return written
	}
	values := func(name string) map[string]string {
		t.Address = name
		s, _ := c.resolve(ctx, t, defaultUser) // the caller resolves again, and gets the error
		all := map[string]string{}
		for keyword, list := range s {
			if value := strings.Join(list, " "); !strings.EqualFold(value, name) {
				all[keyword] = value
			}
		}
		return all
	}
	general := values("unconfigured.invalid")
	configured := func(name string) (n int) {
		for keyword, value := range values(name) {
			if value != general[keyword] {
				n++
			}
		}
		return n
	}
	if configured(written) > configured(lower) {
		return written
	}
	return lower
}
