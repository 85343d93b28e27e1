package lab

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"

	"muster/provision"
)

// networkRows are about links that lose packets, or are long or narrow.
func networkRows() []row {
	var relieve func()
	losePackets := func(s *scene) {
		const rule = "iptables -A INPUT -i eth0 -m iprange --src-range %s-%s -m statistic --mode random --probability 0.2 -j DROP"
		s.root(fmt.Sprintf(rule, s.address(0), s.address(2)), 1)
	}
	const ofLossyHost = "the switch port of controller-1 for"
	return []row{{
		code: "lossy-network", long: true,
		cause: losePackets,
		says:  ofLossyHost,
		fix:   func(s *scene, f provision.Finding) { s.follow(f); s.root("iptables -F INPUT", 1) },
	}, {
		code: "lossy-network", name: "without members", by: "doctor", long: true, spends: true,
		cause: func(s *scene) { s.run("muster reset --data"); losePackets(s) },
		says:  ofLossyHost,
		fix: func(s *scene, _ provision.Finding) {
			if out, _ := s.workstation.Run("muster doctor 2>&1"); strings.Contains(out, "cannot be reached") {
				s.t.Errorf("doctor takes an open port for closed:\n%s", out)
			}
			s.root("iptables -F INPUT", 1)
			s.run("muster apply")
		},
	}, {
		code: "distant-leader", by: "doctor", long: true, spends: true,
		cause: func(s *scene) {
			if *etcdProgram == "" {
				s.row.Skip("this row needs -lab.etcd")
			}
			s.edit(`server: \{`, "server: {binary: "+*etcdProgram+", ")
			s.run("muster apply --yes-outage lab")
			s.congest(s.leader(), 20_000)
		},
		says: "muster ctl -- move-leader",
	}, {
		code: "member-starting", name: "while its data arrives", by: "status", long: true, // replace locks the daily job out
		cause: func(s *scene) { relieve = s.replaceOverNarrowLink(1) },
		says:  "wait until the transfer ends",
		fix:   func(s *scene, f provision.Finding) { relieve(); deleteKeys(s, f) },
	}}
}

// replaceOverNarrowLink begins to replace a member, whose data then takes minutes. finish widens the link, and waits for the end.
func (s *scene) replaceOverNarrowLink(host int) (finish func()) {
	for i := range 40 {
		var value strings.Builder
		for value.Len() < 200_000 {
			value.WriteString(rand.Text())
		}
		s.put(0, fmt.Sprint("/registry/large", i), value.String())
	}
	s.root(stopMember+"; "+emptyData, host)
	s.machines[host].SetBandwidth("400kbit", 8<<10)
	wait := s.during(func(context.Context) {
		if out, err := s.workstation.Run("timeout 300 muster replace --yes " + s.names[host] + " 2>&1"); err != nil {
			s.row.Errorf("replace: %v\n%s", err, out)
		}
	})
	return func() { s.machines[host].SetBandwidth("", 0); wait() }
}
