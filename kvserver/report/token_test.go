package report

import "testing"

func TestSplitToken(t *testing.T) {
	random := NewTokenSuffix()
	if random == NewTokenSuffix() {
		t.Errorf("the suffix is %s twice", random)
	}
	for _, want := range [][2]string{{"etcd-cluster", random}, {"etcd-cluster", ""}, {"a+b", ""}, {"a+b", random}, {"a" + random + "0", ""}} {
		if token, suffix := SplitToken(want[0] + want[1]); token != want[0] || suffix != want[1] {
			t.Errorf("%q is split into %q and %q", want, token, suffix)
		}
	}
}
