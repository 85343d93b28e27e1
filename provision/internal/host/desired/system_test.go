package desired

import "testing"

func TestUnsupportedDirectivesAreLeftOut(t *testing.T) {
	const unit = "PrivateUsers=yes\nProtectClock=yes\nProtectProc=invisible\n"
	for system, want := range map[System]string{
		{}:                       unit,
		{OldSystemd: 239}:        "PrivateUsers=yes\n",
		{OldSystemd: 245}:        "PrivateUsers=yes\nProtectClock=yes\n",
		{NoUserNamespaces: true}: "ProtectClock=yes\nProtectProc=invisible\n",
	} {
		if got := string(system.supported([]byte(unit))); got != want {
			t.Errorf("%+v: %q, want %q", system, got, want)
		}
	}
}
