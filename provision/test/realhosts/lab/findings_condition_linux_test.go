package lab

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"time"

	"muster/kvserver/test/support/tier"
	"muster/provision"
)

// throttlePeers lets few large packets of the other members in. Heartbeats and SSH pass.
const throttlePeers = `large='-A INPUT -i eth0 -p tcp -m multiport --ports 2380 -m length --length 1000:65535'
iptables $large -m limit --limit 10/second -j ACCEPT; iptables $large -j DROP`

// conditionRows make disks, processors and networks slow.
func conditionRows() []row {
	var relieve func()
	relief := func(*scene, provision.Finding) { relieve() }
	return []row{{
		code: "slow-disk", long: true,
		cause: func(s *scene) { s.keepWriting(); relieve = s.delaySyncs(s.follower(), 200*time.Millisecond) },
		says:  "disk",
		fix:   relief,
	}, {
		code: "disk-hangs", long: true,
		cause: func(s *scene) { s.keepWriting(); relieve = s.delaySyncs(s.follower(), 10*time.Minute) },
		says:  "check the disk",
		fix:   relief,
	}, {
		code: "slow-processor", long: true,
		cause: func(s *scene) { s.keepWriting(); relieve = s.starve(s.follower()) },
		says:  "stop or limit the other programs",
		fix:   relief,
	}, {
		code: "member-lags", long: true,
		cause: func(s *scene) {
			leader := s.leader()
			behind := (leader + 1) % behindBastion // the rules of that host have to stay
			s.root(throttlePeers, behind)
			for range 100 {
				var value strings.Builder // random throughout, because the members compress what they send
				for range 4000 {
					value.WriteString(rand.Text())
				}
				s.put(leader, "/registry/large", value.String())
			}
			relieve = func() { s.root("iptables -F INPUT", behind) }
		},
		says: "network",
		fix:  func(s *scene, f provision.Finding) { relieve(); deleteKeys(s, f) },
	}, {
		code: "frequent-elections", lasts: true,
		cause: func(s *scene) {
			for range 4 {
				s.moveLeader()
			}
		},
	}, {
		code: "slow-network", by: "doctor", long: true,
		cause: func(s *scene) { relieve = s.congest(s.follower(), 130_000) },
		says:  "check the load and the network",
		fix:   relief,
	}, {
		code: "short-timeouts", by: "doctor", long: true, spends: true,
		cause: func(s *scene) {
			for i := range s.machines {
				s.congest(i, 55_000)
			}
		},
		says: "add under server: flags:",
		fix: func(s *scene, f provision.Finding) {
			s.edit(`server: \{`, "server: {"+regexp.MustCompile(`flags: \{.*\}`).FindString(f.Remedy)+", ")
			s.run("muster apply")
		},
	}, {
		code: "packets-lost", by: "doctor", long: true,
		cause: func(s *scene) {
			s.root(fmt.Sprintf("iptables -A INPUT -m iprange --src-range %s-%s -i eth0 -m length --length 1401:65535 -j DROP", s.address(0), s.address(2)), 1)
		},
		says: "MTU",
		fix:  fixOnHost(1, "iptables -F INPUT"),
	}}
}

func (s *scene) moveLeader() {
	s.t.Helper()
	eventually(s.t, patience, "a change of the leader", func() error {
		leader := s.leader()
		client, next := s.connect(leader), s.memberID((leader+1)%3)
		defer client.Close()
		ctx, cancel := s.call()
		defer cancel()
		_, err := client.MoveLeader(ctx, next)
		return err
	})
}

// during runs work until the row ends, or until the returned function is called.
func (s *scene) during(work func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.row.Context())
	var working sync.WaitGroup
	working.Go(func() { work(ctx) })
	stop = func() { cancel(); working.Wait() }
	s.row.Cleanup(stop)
	return stop
}

// keepWriting gives the members syncs to measure.
func (s *scene) keepWriting() {
	client := s.connect(s.leader())
	s.during(func(ctx context.Context) {
		defer client.Close()
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			_, _ = client.Put(ctx, "load", "x") // the faults of the row may fail it
		}
	})
}

// delaySyncs holds back each sync of a member. A frozen file system would outlast a test that is killed.
func (s *scene) delaySyncs(host int, delay time.Duration) (stop func()) {
	strace := tier.Need(s.row, "strace")
	pid := strings.TrimSpace(s.sh(`pgrep -f "^[^ ]*/musterd --name $1 "`, s.names[host]))
	return s.during(func(ctx context.Context) {
		out, err := exec.CommandContext(ctx, strace, "-f", "-p", pid, "-o", "/dev/null", "-e", "trace=fsync,fdatasync",
			"-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", delay.Microseconds())).CombinedOutput()
		if ctx.Err() == nil {
			s.row.Errorf("strace has ended: %v\n%s", err, out)
		}
	})
}

// prioritize defines a function that gives the member a list of processors and a nice value.
const prioritize = `pid=$(systemctl show -P MainPID musterd); all=$(taskset -pc $$ | grep -o '[^ ]*$'); last=${all##*[,-]}
prioritize() { taskset -apc $1 $pid; renice --priority $2 -p $(ls /proc/$pid/task); echo $2 >/proc/$pid/autogroup || true; }
`

// starve lets a member compete with busy programs for one processor. They join its cgroup, because
// the kernel may share the time between cgroups first. Its priority falls in steps: the lowest one
// would silence it on a busy machine.
func (s *scene) starve(host int) (stop func()) {
	s.root(prioritize+`for i in 1 2 3; do
	setsid taskset -c $last sh -c 'while :; do :; done' >/dev/null 2>&1 &
	echo $! | tee -a busy >/sys/fs/cgroup/system.slice/musterd.service/cgroup.procs
done`, host)
	nice := 0
	eventually(s.t, 3*patience, "a member that lacks processor time", func() error {
		s.root(fmt.Sprint(prioritize, "prioritize $last ", nice), host)
		nice = min(nice+2, 19)
		_, err := s.machines[host].Run(`timeout 6 python3 -c 'import time, urllib.request as r
while b"reason=\"processor\"} 1" not in r.urlopen("http://127.0.0.1:2381/metrics").read(): time.sleep(0.5)'`)
		return err
	})
	return func() { s.root(prioritize+"kill $(<busy); rm busy; prioritize $all 0", host) }
}

// congest keeps the link to a host busy, so that each packet waits for about 1.5 ms per KB of the
// sender's buffer. That buffer limits the queue, and so nothing is lost.
func (s *scene) congest(host, buffer int) (stop func()) {
	m := s.machines[host]
	m.SetBandwidth("4mbit", 1<<20)
	conn, err := net.ListenUDP("udp", nil)
	s.check(err)
	s.check(conn.SetWriteBuffer(buffer))
	end := s.during(func(ctx context.Context) {
		defer conn.Close()
		discard, packet := &net.UDPAddr{IP: net.ParseIP(m.Address), Port: 9}, make([]byte, 1400)
		for ctx.Err() == nil {
			_, _ = conn.WriteToUDP(packet, discard) // only the load counts
		}
	})
	return func() { end(); m.SetBandwidth("", 0) }
}
