package diagnosis

import (
	"strings"
	"testing"

	"muster/provision/base/reading"
)

func TestWhatTheKubeletDoesNotStart(t *testing.T) {
	pod := func(name, refusal string, copies ...string) accident {
		return func(o *scenario) {
			o.Setup.Stacked = true
			o.APIServerHosts = []APIServerHost{{Name: "a", StaticPods: reading.Value([]StaticPod{{
				Machine: "a", Namespace: SystemNamespace, Name: name, Manifest: "/k/m/" + name + ".yaml", Copies: copies, Refusal: Quote{Line: refusal},
			}})}}
		}
	}
	bar := func(b ImageBar) accident { return on("a", func(h *machine) { h.around.ImageBar = b }) }
	for name, c := range map[string]struct {
		seen    Evidence
		code    Code
		warning bool
		remedy  string
	}{
		"no room":       {after(3, pod("kube-scheduler", "reclaim resources: [(res: cpu, q: 100), ]")), PodRefused, false, LowerRequests},
		"the member":    {after(3, pod("etcd", "reclaim resources: [(res: memory, q: 1), ]"), on("a", stops)), PodRefused, false, LowerRequests},
		"another pod":   {after(3, pod("kube-vip", "NodePorts")), PodRefused, true, "exec a -- systemctl restart kubelet"},
		"a copy":        {after(3, pod("kube-apiserver", "", "/k/m/old")), SecondManifest, true, "mv /k/m/old /k/old."},
		"strict policy": {after(3, bar(ImageBar{Policy: "AlwaysVerify"})), WouldNotStart, true, "preloadedImagesVerificationAllowlist"},
		"stuck pull":    {after(3, bar(ImageBar{Records: []string{"/record"}}), on("a", stops)), CannotStart, false, "rm -f /record;"},
	} {
		found := Of(c.seen)
		if f, ok := found.With(c.code).About("a"); !ok || f.Warning != c.warning || !strings.Contains(f.Remedy, c.remedy) {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
