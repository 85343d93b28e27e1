package hardened

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"muster/provision/test/support/testenv/realhost"
	"muster/templates/shellword"
)

var (
	rootfs   = flag.String("hosts.rootfs", "", "directory with the files of a host; without it the tests are skipped")
	programs = flag.String("hosts.programs", "", "directory with muster, musterd and musterctl")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *rootfs != "" {
		if err := realhost.Isolate(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
	os.Exit(m.Run())
}

func TestHosts(t *testing.T) {
	for i, h := range hosts() {
		t.Run(h.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, h, 10+3*i)
			c.each(h.setup)
			if h.refusal != nil {
				hint := c.mustRefuse(h.refusal...)
				if h.fix == "" {
					return
				}
				c.each("hint=" + shellword.Quote(hint) + "\n" + h.fix)
			} else {
				c.mustBeWell()
			}
			c.Must("muster apply --yes --timeout 3m")
			c.each(h.check)
			c.mustBeWell()
			c.Must(life)
			c.each(`[ -z "$(find /usr/local /opt /var/tmp /var/lib -name '*muster*' ! -path /var/lib/muster ! -path '/var/lib/systemd/*' | tee /dev/stderr)" ]`)
		})
	}
}

// life is what an operator does after the installation.
const life = `set -x
muster plan -o json | tee /dev/stderr | grep '"changes": \[\]'
muster exec node1 -- etcdctl version
muster ctl put key saved
muster backup saved.db
muster ctl put key later
muster restore saved.db --yes-lose-writes prod --timeout 3m
muster ctl get key | grep saved
muster status
muster logs node1 >/dev/null
muster reset --data --yes`

func TestMachineListedTwice(t *testing.T) {
	c := newCluster(t, host{}, 2)
	second := c.machines[0].Address + "00"
	c.each("ip address add " + second + "/24 dev eth0")
	c.Must(`sed -i "s/^/$1,/" .ssh/known_hosts; echo "  - {name: node2, address: $1}" >>muster.yaml`, second)
	c.mustRefuse("node2 is the same machine as node1")
}

type cluster struct {
	*realhost.Workstation
	t        *testing.T
	machines []*realhost.Host
}

func newCluster(t *testing.T, h host, firstAddress int) *cluster {
	if *rootfs == "" {
		t.Skip("make test-hosts runs it")
	}
	c := &cluster{t: t, Workstation: realhost.NewWorkstation(t, *programs+"/muster", *programs+"/musterd", *programs+"/musterctl")}
	inventory := "cluster: prod\nssh: {user: admin}\n" + h.inventory + "\ncontrollers:\n"
	for i := range max(1, h.machines) {
		m := c.NewHost(*rootfs, fmt.Sprint("node", i+1), firstAddress+i)
		m.Boot()
		c.machines = append(c.machines, m)
		inventory += fmt.Sprintf("  - {name: %s, address: %s}\n", m.Name, m.Address)
	}
	c.Write("muster.yaml", inventory)
	return c
}

func (c *cluster) each(script string) {
	c.t.Helper()
	for _, m := range c.machines {
		if _, err := m.Run(functions + script); err != nil {
			c.t.Fatalf("%s: %s: %v", m.Name, script, err)
		}
	}
}

// doctor returns the findings, without those about the speed of the test's machine.
func (c *cluster) doctor() (findings string) {
	c.t.Helper()
	out := c.Must("muster doctor -o json 2>errors || [ $? = 1 ]")
	var checkup struct {
		Findings []struct{ What, Remedy string }
	}
	if err := json.Unmarshal([]byte(out), &checkup); err != nil {
		c.t.Fatalf("%v\n%s%s", err, out, c.Must("cat errors"))
	}
	for _, f := range checkup.Findings {
		if !strings.Contains(f.What, "fsync") {
			findings += f.What + ": " + f.Remedy + "\n"
		}
	}
	return findings
}

func (c *cluster) mustBeWell() {
	c.t.Helper()
	if findings := c.doctor(); findings != "" {
		c.t.Errorf("doctor finds:\n%s", findings)
	}
}

// mustRefuse returns the first hint of apply.
func (c *cluster) mustRefuse(texts ...string) string {
	c.t.Helper()
	refusal := c.Must("! muster apply --yes --timeout 10s")
	for command, out := range map[string]string{"apply": refusal, "doctor": c.doctor()} {
		for _, text := range texts {
			if !strings.Contains(out, text) {
				c.t.Fatalf("%s does not say %q:\n%s", command, text, out)
			}
		}
	}
	c.each(`[ ! -e /etc/muster ] && ! getent group muster`)
	_, hint, _ := strings.Cut(refusal, "hint: ")
	hint, _, _ = strings.Cut(hint, "\n")
	if rest, isFinal := strings.CutPrefix(hint, "no host was changed; "); isFinal {
		_, hint, _ = strings.Cut(rest, ": ") // the hosts come first
	}
	return hint
}
