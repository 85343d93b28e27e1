package lifecycle

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var networks = flag.Bool("life.networks", false, "let TestLife install clusters on the networks of its seeds, without Kubernetes")

const tracesOfMuster = `find /etc /opt /usr/local /var/lib -maxdepth 3 -name '*muster*'; grep muster /etc/passwd /etc/group || true`

// liveOnNetwork installs a cluster by following only the hints of muster, and moves it to another network.
func liveOnNetwork(t *testing.T, seed uint64) {
	s := &site{life: newLife(t, plan{network: networkOf(seed).withTrap(seed)}, seed)}
	fmt.Printf(summary+"seed %d: %v\n", seed, s.network)
	s.build()
	s.writeFirstInventory()
	s.mustRun("trust --yes")
	const furtherRuns = 2
	for run := 0; ; run++ {
		byHand := s.membersWork()
		began := time.Now()
		out, err := s.run("apply --yes")
		took := time.Since(began)
		fmt.Printf(summary+"apply %d: %.0f s, %v\n", run+1, took.Seconds(), map[bool]string{true: "verified", false: "stopped"}[err == nil])
		if accepted := err == nil && !strings.Contains(out, "wrote them to"); accepted != byHand {
			s.fatalf("muster accepts the addresses: %t; members that are started by hand work: %t", accepted, byHand)
		}
		if wrote := strings.Contains(out, "wrote them to"); strings.Contains(out, "10.244.") || (wrote && err != nil) {
			s.fatalf("muster has proposed an address of the Pods, or has written one that does not work")
		}
		if err == nil {
			break
		}
		// A timeout is an error without these words.
		if run == furtherRuns || !strings.Contains(out, "found before any change") {
			s.fatalf("%v", err)
		}
		for _, m := range s.hosts {
			if found := m.Must(tracesOfMuster); found != "" {
				s.fatalf("apply has stopped, and has changed %s: %q", m.Name, found)
			}
		}
		s.followHints(out)
	}
	s.mustRun("ctl -- put written before")
	s.mustRun("backup first.db")
	if !s.private {
		s.moveToPrivateNetwork()
	}
	if out := s.mustRun("ctl -- get written") + s.mustRun("status"); !strings.Contains(out, "before") {
		s.fatalf("the key is lost")
	}
}

func (s *site) run(args string) (string, error) {
	s.Must("rm -f asked")
	s.logf("$ muster %s", args)
	out, err := s.Run("muster " + args)
	s.logf("%s", out)
	if asked := s.Must("cat asked 2>/dev/null || true"); strings.Count(asked, "\n") > 1 || strings.Contains(out, password) || panicked.MatchString(out) {
		s.fatalf("muster %s has panicked, printed the password, or asked for it twice", args)
	}
	if err != nil {
		err = fmt.Errorf("muster %s: %s", args, errorLine.FindString(out))
	}
	return out, err
}

func (s *site) mustRun(args string) string {
	out, err := s.run(args)
	s.check(err)
	return out
}

func (s *site) writeFirstInventory() {
	var entries []any
	for _, n := range s.numbers() {
		entry := document{"name": hostName(n), "address": s.sshAddress(n)}
		if s.private {
			entry["internalAddress"] = s.address(n, true, s.family == "IPv6")
		}
		entries = append(entries, entry)
	}
	s.writeInventory([]document{{"cluster": mainCluster, "ssh": document{"user": map[bool]string{true: "admin", false: "root"}[s.password]}, "controllers": entries}})
}

func (s *site) setInternalAddress(name, address string) {
	all := s.readInventory()
	for _, entry := range all[0]["controllers"].([]any) {
		if entry.(document)["name"] == name {
			entry.(document)["internalAddress"] = address
		}
	}
	s.writeInventory(all)
}

var (
	problemWithHint = regexp.MustCompile(`(?m)((?:^ +node\d+[:,] .*\n)+) *hint: (?:no host was changed; [^:]*: )?(.*)`)
	hostsOfProblem  = regexp.MustCompile(`(?m)^ +(node\d+(?:, node\d+)*): `)
	proposedAddress = regexp.MustCompile(`^set internalAddress(?:: | in the inventory to the address of this host that the other members reach: )([0-9a-f.:]+)`)
	lineForHosts    = regexp.MustCompile("write `([^`]+)` into /etc/hosts")
	portToOpen      = regexp.MustCompile("on node(\\d+) run .*?`ufw allow (\\d+)/tcp`")
)

// hintsByHost returns pairs of a host and a hint. A hint follows all problems that have it.
func hintsByHost(out string) (pairs [][2]string) {
	for _, block := range problemWithHint.FindAllStringSubmatch(out, -1) {
		for _, problem := range hostsOfProblem.FindAllStringSubmatch(block[1], -1) {
			for host := range strings.SplitSeq(problem[1], ", ") {
				pairs = append(pairs, [2]string{host, block[2]})
			}
		}
	}
	return pairs
}

// followHints takes the first way that each hint names.
func (s *site) followHints(out string) {
	for _, problem := range hintsByHost(out) {
		switch host, fix := problem[0], problem[1]; {
		case proposedAddress.MatchString(fix):
			s.setInternalAddress(host, proposedAddress.FindStringSubmatch(fix)[1])
		case lineForHosts.MatchString(fix):
			for _, m := range s.hosts {
				m.Must("echo " + lineForHosts.FindStringSubmatch(fix)[1] + " >>/etc/hosts")
			}
			s.setInternalAddress(host, host)
		case strings.Contains(fix, "in /etc/hosts of every machine"):
			for _, m := range s.hosts {
				m.Write("/etc/hosts", s.hostsFile(s.numbers()...))
			}
		}
	}
	for _, n := range s.numbers() {
		if strings.Contains(out, "smallest MTU") {
			s.limitMTU(n)
		}
		for _, port := range []string{"2379", "2380"} {
			if slices.ContainsFunc(portToOpen.FindAllStringSubmatch(out, -1), func(m []string) bool { return m[1] == fmt.Sprint(n) && m[2] == port }) {
				s.inNetworkOf(n, "nft 'delete element inet lab closed { "+port+" }' || true")
			}
		}
	}
}

func (s *site) moveToPrivateNetwork() {
	for _, n := range s.numbers() {
		s.addPrivate(n)
		s.limitMTU(n)
		s.setInternalAddress(hostName(n), s.address(n, true, s.family == "IPv6"))
	}
	s.mustRun("apply --yes")
	fmt.Println(summary + "moved to the private network")
}
