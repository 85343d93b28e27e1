package installations

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/inventory"
	"muster/provision/test/support/testenv/realhost"
)

var (
	files    = flag.String("adoption.files", "", "directory with the files of kubeadm's nodes; without it the tests are skipped")
	etcds    = flag.String("adoption.etcds", "", "directory with VERSION/bin/etcd for 3.4 to 3.7")
	programs = flag.String("adoption.programs", "", "directory with muster, musterd and musterctl")
	seeds    = flag.Int("adoption.seeds", 30, "number of installations")

	hostsMade atomic.Int32
)

func TestMain(m *testing.M) {
	if flag.Parse(); *files == "" {
		return
	}
	if err := realhost.Isolate(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func TestAdoption(t *testing.T) {
	for seed := 1; seed <= *seeds; seed++ {
		in := generate(seed)
		t.Run(fmt.Sprintf("%02d-%s", seed, in.title), func(t *testing.T) {
			t.Parallel()
			newSite(t, in).thereAndBack()
		})
	}
}

func (s *site) oldClient(h *realhost.Host) client { return s.client(h, s.clientURL(s.address(h)), ".") }

func (s *site) thereAndBack() {
	s.start()
	s.fill(s.oldClient(s.hosts[0]))
	var before string
	for _, h := range s.hosts {
		before = s.contents(s.oldClient(h))
	}
	there := s.write(s.oldClient(s.hosts[0]))
	adopt := s.prepare()
	announced, err := s.Run(adopt)
	if err == nil || !strings.Contains(announced, "not a terminal") {
		s.t.Fatalf("adopt does not ask: %s", announced)
	}
	s.Must(adopt + " --yes --timeout 3m")
	there.Stop()
	s.Must(`muster plan -o json | tee /dev/stderr | grep '"changes": \[\]'; muster certs export --client client new`)
	if s.has("shared-ca") && s.keepsCA() {
		s.Must(`! muster certs rotate-ca --yes 2>refusal; grep -e '--until trust' refusal`)
	}
	current := func(h *realhost.Host) client {
		return choose(s.keepsCA(), s.oldClient(h), s.client(h, fmt.Sprintf("https://%s:%d", s.address(h), s.port), "new"))
	}
	back := s.write(current(s.hosts[0]))
	for _, h := range s.hosts {
		s.compare(h, announced, before)
	}
	for _, do := range []func(*realhost.Host){(*realhost.Host).PowerOff, (*realhost.Host).Boot} {
		for _, h := range s.hosts {
			do(h)
		}
	}
	for _, h := range s.hosts {
		s.same("after the reboot", s.contents(current(h)), before)
		h.Must("systemctl is-active neighbour musterd-backup.timer | grep -cx active | grep 2; ! systemctl is-active " + s.unit)
	}
	if out, err := s.Run("muster adopt --undo --yes --timeout 3m"); err != nil {
		s.mustSay(out, "found before any change")
		s.Must("muster adopt --undo --yes --timeout 3m" + s.follow(out))
	}
	back.Stop()
	for _, h := range s.hosts {
		s.same("after the undo", s.contents(s.oldClient(h)), before)
		s.mustHave(s.oldClient(h), there, back)
		h.Must("grep " + choose(s.style == "pod", "", s.data) + "/member/snap/db /proc/$(pgrep -x etcd)/maps; systemctl is-enabled " + choose(s.style == "pod", "kubelet", s.unit))
	}
}

func (s *site) same(what, got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("%s: got\n%s\nwant\n%s", what, got, want)
	}
}

func (s *site) mustSay(out, want string) {
	s.t.Helper()
	if !strings.Contains(out, want) {
		s.t.Fatalf("%q is missing in:\n%s", want, out)
	}
}

var hintLine = regexp.MustCompile(`hint: .*`)

// follow returns the flag that a hint names, if the installation justifies the refusal.
func (s *site) follow(out string) string {
	s.t.Helper()
	s.Write("password", password+"\n")
	switch name := regexp.MustCompile(`--[a-z2-]+`).FindString(hintLine.FindString(out)); {
	case name == "--ca-key" && s.keyOn == "none" && s.keepsCA():
		return " --ca-key ca.key"
	case name == "--root-password-file" && s.has("users"):
		return " --root-password-file password"
	case name == "--topology" && s.style == "pod" && (s.tls == "server" || s.has("hardened")):
		return " --topology external"
	case name == "--drop-v2" && s.has("v2"):
		return " --drop-v2"
	}
	s.t.Fatalf("a needless refusal:\n%s", out)
	return ""
}

// prepare follows the hints until the rehearsal succeeds, and returns the command that the first step prints.
func (s *site) prepare() string {
	command := "muster adopt"
	for _, h := range s.hosts {
		command += " admin@" + h.Address
	}
	for {
		rehearsed, refusal := s.Run(command + " --rehearse")
		out, err := s.Run(command)
		if s.same("the hint of the rehearsal", hintLine.FindString(rehearsed), hintLine.FindString(out)); (refusal == nil) != (err == nil) {
			s.t.Fatalf("the rehearsal: %v\nadopt: %v", refusal, err)
		}
		for _, h := range s.hosts {
			h.Must("[ ! -e /etc/muster ]")
		}
		if err == nil {
			_, next, _ := strings.Cut(strings.TrimSpace(out), "\nnext: ")
			s.same("--drop-v2 is needed", fmt.Sprint(strings.Contains(next, "--drop-v2")), fmt.Sprint(s.has("v2")))
			if !s.keepsCA() {
				out, _ = s.Run(strings.Replace(next, " --new-ca", "", 1) + " --yes")
				s.mustSay(out, "pass --new-ca")
			}
			return next
		}
		more := s.follow(out)
		if strings.Contains(command, more) {
			s.t.Fatalf("the hint does not help:\n%s", out)
		}
		command += more
	}
}

// compare demands that each thing works as before the adoption, or was announced.
func (s *site) compare(h *realhost.Host, announced, before string) {
	unless := func(kept bool, text string) {
		s.t.Helper()
		if !kept {
			s.mustSay(announced, text)
		}
	}
	flags := etcdconfig.Of(strings.Fields(h.Must("ps -ww -C musterd,etcd -o args=")), nil)
	for name, value := range s.flags(h) {
		if inventory.FieldOfFlag(name) == "" || name == "wal-dir" {
			unless(flags[name] == value, "flag "+name+" is dropped")
		}
	}
	if strings.Contains(s.name, "_") {
		s.mustSay(announced, "gets the name "+flags["name"])
	} else {
		s.same("the name", flags["name"], s.memberName(h))
	}
	unless(s.keepsCA(), "each client stops working")
	unless(!s.has("local-http"), "instead of "+s.localURL())
	for _, address := range []string{s.localURL(), s.flags(h)["advertise-client-urls"], s.clientURL("store.example.test")} {
		if s.keepsCA() && strings.HasPrefix(address, "https") {
			s.same("at "+address, s.contents(s.client(h, address, ".")), before)
		}
	}
	unless(!s.has("tuned") || s.style == "pod", "Nice=")
	if s.has("tuned") && s.style != "pod" {
		s.same("the memory limit", h.Must("systemctl show -p MemoryMax --value musterd"), fmt.Sprintln(1536<<20))
	}
	for trait, job := range map[string]string{"timer": "nightly.timer", "cron": "/etc/cron.d/hourly"} {
		s.same(job+" is named", fmt.Sprint(strings.Contains(announced, job)), fmt.Sprint(s.has(trait)))
	}
	unless(s.keepsCA() || !s.has("timer") && !s.has("cron"), "snapshot save stops until")
	s.same("disk, tool and neighbour", h.Must("findmnt -fno TARGET -T "+flags["data-dir"]+"; command -v etcdctl; systemctl is-active neighbour"), cmp.Or(s.disk, "/")+"\n/usr/bin/etcdctl\nactive\n")
}

func TestPeersKeepTheirNetwork(t *testing.T) {
	for name, flag := range map[string]string{"musterd": "", "in place": " --keep-etcd " + *etcds + "/3.7/bin/etcd"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := generate(slices.IndexFunc(layouts(), func(in installation) bool { return in.title == "githubixx" }) + 1)
			in.version, in.urls, in.settings = "3.7", "separate", ""
			s := newSite(t, in)
			s.start()
			s.fill(s.oldClient(s.hosts[0]))
			before := s.contents(s.oldClient(s.hosts[0]))
			command := "muster adopt" + flag
			for _, h := range s.hosts {
				command += " admin@" + h.Address
			}
			_, next, _ := strings.Cut(strings.TrimSpace(s.Must(command)), "\nnext: ")
			s.Must(next + " --yes --timeout 3m")
			for _, h := range s.hosts {
				s.same("the data", s.contents(s.oldClient(h)), before)
				flags := etcdconfig.Of(strings.Fields(h.Must("ps -ww -C musterd,etcd -o args=")), nil)
				for _, name := range []string{"advertise-client-urls", "initial-advertise-peer-urls", "listen-peer-urls"} {
					s.same(name, flags[name], s.flags(h)[name])
				}
				h.Must("systemctl is-active musterd; ! ss -Hltn | grep " + s.peerAddress(h) + ":2379")
			}
		})
	}
}

// etcd has mounts of its own and the cgroup that Docker gives to a container.
func TestContainerMovesBySnapshot(t *testing.T) {
	t.Parallel()
	in := generate(slices.IndexFunc(layouts(), func(in installation) bool { return in.title == "mmumshad" }) + 1)
	s := newSite(t, in)
	h := s.hosts[0]
	h.Must("cp /usr/bin/etcdctl /usr/local/bin; systemd-run --scope --unit docker-1 unshare -m sh -c 'mount -t tmpfs data " + in.data + "; exec etcd " + strings.Join(arguments(s.flags(h)), " ") + "' &>/root/log &")
	s.fill(s.oldClient(h))
	before := s.contents(s.oldClient(h))
	out, _ := s.Run("muster adopt root@" + h.Address)
	s.mustSay(out, "Docker")
	h.Must(strings.Split(out, "`")[1] + "; systemctl stop docker-1.scope")
	s.Must(`cp "$1" .; muster init "$2"; muster restore etcd.db --yes-lose-writes prod; muster certs export --client client new`, h.Path("/root/etcd.db"), "root@"+h.Address)
	s.same("the data", s.contents(s.client(h, s.clientURL(h.Address), "new")), before)
}
