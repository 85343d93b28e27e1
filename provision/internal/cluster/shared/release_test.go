package shared

import (
	"strings"
	"testing"

	"github.com/coreos/go-semver/semver"

	"muster/provision/hint"
)

func TestReleaseChange(t *testing.T) {
	for _, c := range []struct {
		from, to               string
		alone, allow, rebuilds bool
		hint                   string
	}{
		{from: "0.4.0", to: "0.4.0"},
		{from: "0.3.0", to: "0.4.0"},
		{from: "0.1.0", to: "0.4.0", hint: "0.3.0 first"},
		{from: "0.1.0", to: "0.11.0", hint: "0.10.0 first"},
		{from: "0.9.0", to: "0.12.0", hint: "0.10.0 first"},
		{from: "0.10.0", to: "0.13.0", hint: "0.11.0 first"},
		{from: "0.3.0", to: "0.5.0", hint: "0.4.0 first"},
		{from: "0.1.0", to: "0.5.0", alone: true},
		{from: "0.4.0", to: "0.3.0"},
		{from: "0.6.0", to: "0.4.0", alone: true, allow: true, hint: "0.5.0 first"},
		{from: "0.5.0", to: "0.5.0"},
		{from: "0.4.1", to: "0.4.0", hint: "--allow-downgrade"},
		{from: "0.5.0", to: "0.4.0", allow: true},
		{from: "0.10.0", to: "0.4.0", allow: true, hint: "0.9.0 first"},
		{from: "0.6.0", to: "0.4.0", rebuilds: true, hint: "--allow-downgrade"},
		{from: "0.6.0", to: "0.4.0", rebuilds: true, allow: true},
		{from: "1.4.0", to: "0.4.0", allow: true, hint: "of the newer release"},
	} {
		err := releaseChange{From: *semver.New(c.from), To: *semver.New(c.to), Muster: *semver.New("0.4.0"),
			Alone: c.alone, Rebuilds: c.rebuilds, AllowDowngrade: c.allow}.Check()
		if (err == nil) != (c.hint == "") || !strings.Contains(hint.Of(err), c.hint) {
			t.Errorf("%+v: %v; %s", c, err, hint.Of(err))
		}
	}
}

// As text, 0.10.0 comes before 0.9.0.
func TestTenthReleaseFollowsTheNinth(t *testing.T) {
	ninth, tenth := *semver.New("0.9.0"), *semver.New("0.10.0")
	if up := (releaseChange{From: ninth, To: tenth, Muster: tenth}); up.Downgrades() || up.Check() != nil {
		t.Errorf("the upgrade is taken for a downgrade: %v", up.Check())
	}
	if err := (releaseChange{From: tenth, To: ninth, Muster: ninth}).Check(); !strings.Contains(hint.Of(err), "--allow-downgrade") {
		t.Errorf("the downgrade: %v", err)
	}
}
