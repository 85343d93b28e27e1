package converge

import (
	"testing"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
)

func TestNameOfReplacedData(t *testing.T) {
	for _, c := range []struct{ memberID, earlier, want string }{
		{"7", "", "/data.replaced-7"},
		{"7", "/data.replaced-7", "/data.replaced-7-2"},
		{"", "", "/data.replaced-unknown"},
		{"", "/data.replaced-unknown", "/data.replaced-unknown-2"},
	} {
		h := &engine.Host{}
		h.Want.Member.DataDir, h.Facts.Record.MemberID = "/data", c.memberID
		if c.earlier != "" {
			h.Facts.Aside = []actual.AsideData{{Path: c.earlier}}
		}
		if got := aside(h); got != c.want {
			t.Errorf("member %q beside %q: %s, want %s", c.memberID, c.earlier, got, c.want)
		}
	}
}
