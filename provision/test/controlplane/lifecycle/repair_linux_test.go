package lifecycle

import (
	"strings"
	"time"
)

func (c *cluster) rotateCA() {
	out := c.Must("muster certs rotate-ca --yes")
	c.checker.FirstWrite = 30 * time.Second // later the kubelet restarts a kube-apiserver that is locked out
	c.settled(c.nodes...)
	c.checker.FirstWrite = 0
	if strings.Count(out, "restarted the kube-apiserver") != 2*len(c.nodes) || strings.Contains(out, "not open to muster") {
		c.t.Error("want two restarts of each kube-apiserver, each until it is ready")
	}
}

// restore goes back to before a rollout.
func (c *cluster) restore() {
	c.await(c.nodes[0].Run, kubectl+"-n works wait --for condition=Failed job/once")
	saved := c.writer.Acknowledged()
	c.Must("muster backup before.db")
	for range 3 { // the EndpointSlice gets a generation that one more rollout does not reach
		c.serves(c.nodes...)
	}
	c.Must("muster restore before.db --yes-lose-writes kubernetes")
	c.writer.KeepOnly(saved)
	c.settled(c.nodes...)
}

// recover loses the data of two members.
func (c *cluster) recover() {
	saved := c.writer.Acknowledged()
	c.hasWrites(c.nodes[0])
	for _, n := range c.nodes[1:] {
		n.Must("member=$(" + memberProcess + "); kill -STOP $member; rm -rf /var/lib/{etcd,muster}/*; kill -KILL $member")
	}
	c.await(func(script string) (string, error) { return c.Run(script) }, "muster status >status || true; grep 'muster recover' status")
	c.t.Log(c.Must("muster recover --yes-lose-writes kubernetes"))
	c.writer.KeepOnly(saved)
	c.settled(c.nodes...)
}

// diagnoses causes a finding that needs a kubelet, expects it first, and runs its command.
func (c *cluster) diagnoses(code, accident string) {
	workstation := func(script string) (string, error) { return c.Run(script) }
	// A busy machine can cause the findings that are left out.
	const status = `muster status -o json >status || true
jq '.findings | map(select(.code | test("^slow-") | not))' status >findings; cat findings >&2
`
	c.nodes[0].Must(accident)
	c.await(workstation, status+`jq -e '.[0].code == "`+code+`"' findings`)
	c.t.Log(c.Must(`cat findings; eval "$(jq -r '.[0].next' findings)"`))
	c.await(workstation, status+`jq -e 'all(.code == "member-restarted")' findings; muster status`)
}
