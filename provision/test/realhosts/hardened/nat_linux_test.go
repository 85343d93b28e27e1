package hardened

import (
	"fmt"
	"strings"
	"testing"
)

// The workstation reaches the hosts only at addresses that they do not have, and only by SSH, as in a cloud.
func TestTwoCommandsBehindNAT(t *testing.T) {
	const first = 230
	c := newCluster(t, host{machines: 3}, first)
	c.each(`nft 'table ip cloud { chain input { type filter hook input priority 0; ip saddr 10.240.0.1 tcp dport != 22 drop; }; }'`)
	c.Must(`rm muster.yaml; ip route add 10.241.0.0/24 dev hosts
nft 'table ip cloud { chain output { type nat hook output priority -100; }; }'`)
	var logins []string
	for i, m := range c.machines {
		public := fmt.Sprint("10.241.0.", first+i)
		c.Must(`nft add rule ip cloud output ip daddr "$1" dnat to "$2"; sed -i "s/^$2 /$1 /" .ssh/known_hosts`, public, m.Address)
		logins = append(logins, "root@"+public)
	}
	c.Must(`muster init "$@"`, logins...)
	if out := c.Must("! muster plan"); !strings.Contains(out, "internalAddress: "+c.machines[2].Address) {
		t.Errorf("plan does not name the host's own address:\n%s", out)
	}
	c.Must("muster apply --yes")
	c.Must(`set -x
muster plan
muster status
muster ctl put key value
muster ctl -- --endpoints "https://$1:2379" get key | grep value
muster ctl -- endpoint health --cluster
muster ctl -- endpoint status --cluster`, c.machines[1].Address)
}
