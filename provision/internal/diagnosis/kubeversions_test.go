package diagnosis

import "testing"

func TestVersionSkew(t *testing.T) {
	node := func(name, server, scheduler string) APIServerHost {
		return APIServerHost{Name: name, Versions: map[string]string{"kube-apiserver": server, "kube-scheduler": scheduler}}
	}
	for _, c := range []struct {
		hosts      []APIServerHost
		what, next string
	}{
		{hosts: []APIServerHost{node("a", "v1.34.9", "v1.34.9"), node("b", "v1.34.9", "v1.34.9"), {Name: "unread"}}},
		{
			[]APIServerHost{node("a", "v1.34.10", "v1.34.10"), node("b", "v1.34.9", "v1.34.9"), node("c", "v1.34.9", "v1.34.9")},
			"v1.34.9 on b, c; v1.34.10 on a", "muster kubeadm upgrade v1.34.10",
		},
		{
			[]APIServerHost{node("a", "v1.35.0", "v1.34.9")},
			"v1.34.9 on a (kube-scheduler); v1.35.0 on a (kube-apiserver)", "muster kubeadm upgrade v1.35.0",
		},
	} {
		switch found := versionSkew(&cluster{Evidence: Evidence{APIServerHosts: c.hosts}}); {
		case c.what == "" && len(found) == 0:
		case len(found) != 1 || found[0].What != "the versions of the control plane differ: "+c.what || found[0].Next.String() != c.next:
			t.Errorf("got %+v, want %q and %q", found, c.what, c.next)
		}
	}
}
