package inventory

import "testing"

func TestLifetimeNotation(t *testing.T) {
	for written, want := range map[string]string{
		"0": "0s", "10s": "10s", "1500ms": "1s500ms", "90m": "1h30m", "1.5h": "1h30m", "36h": "1d12h", "90d": "90d", "14d": "2w",
		"8760h": "1y", "010y": "10y", "7y": "7y", "1y2w3d4h": "382d4h",
		"": "", "10": "", "-5d": "", "1y-5d": "", "1d1y": "", "y": "", "10 years": "", "300y": "", "1000y": "",
	} {
		var l, again Lifetime
		if err := l.UnmarshalText([]byte(written)); (err != nil) != (want == "") {
			t.Errorf("%q: %v, error %v", written, l, err)
		} else if err == nil && (l.String() != want || again.UnmarshalText([]byte(want)) != nil || again != l) {
			t.Errorf("%q is written as %s, want %s", written, l, want)
		}
	}
}
