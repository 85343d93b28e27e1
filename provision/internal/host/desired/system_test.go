package desired

import "testing"

func TestUnsupportedDirectivesAreLeftOut(t *testing.T) {
	const unit = "PrivateTmp=yes\nProtectClock=yes\nProtectProc=invisible\n"
	for system, want := range map[System]string{
		{}:                unit,
		{OldSystemd: 239}: "PrivateTmp=yes\n",
		{OldSystemd: 245}: "PrivateTmp=yes\nProtectClock=yes\n",
	} {
		if got := string(system.supported([]byte(unit))); got != want {
			t.Errorf("%+v: %q, want %q", system, got, want)
		}
	}
}
