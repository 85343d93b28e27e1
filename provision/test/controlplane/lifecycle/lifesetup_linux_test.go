package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/kubeworks"
	"muster/kvserver/test/support/writer"
	"muster/provision/test/support/testenv/realhost"
)

const (
	mainCluster     = "prod"
	eventsCluster   = "events"
	backupDirectory = "/srv/backup"
)

// life is the machines of a seed, and its workstation.
type life struct {
	*realhost.Workstation
	layout
	network
	t      *testing.T
	random *rand.Rand

	// machines has all that exist, and created counts those that are gone, too.
	machines    []*realhost.Host
	created     int
	controllers []*realhost.Host
	// twoInterfaces stays set when the cluster leaves the private network.
	twoInterfaces bool
	// clientNetwork gives the members client addresses on the first network. server is server.binary.
	clientNetwork bool
	server        string
	store         *bucket // nil with a directory
	plane         *controlPlane
	writers       map[writer.Resource]*writer.Writer
	outage        time.Duration
	checker       kubeworks.Checker
}

func newLife(t *testing.T, chosen plan, seed uint64) *life {
	l := &life{Workstation: realhost.NewWorkstation(t), layout: chosen.layout, network: chosen.network, twoInterfaces: chosen.private, t: t, random: rand.New(rand.NewPCG(seed, 2))}
	l.plane, l.writers = &controlPlane{life: l}, map[writer.Resource]*writer.Writer{}
	l.checker = kubeworks.Checker{Pod: absentPod, FirstWrite: settlePatience, Patience: controllerPatience}
	return l
}

// usePrograms puts a release on the workstation.
func (l *life) usePrograms(dir string) {
	l.Must(`cp --remove-destination "$1"/muster{,d,ctl} bin`, dir)
}

// installMembers returns the machines for the kube-apiservers.
func (l *life) installMembers() []*realhost.Host {
	l.usePrograms(map[bool]string{true: *released, false: *programs}[l.released])
	l.Must("mkdir -m 777 shared")
	l.buildNetwork()
	if l.bucket {
		l.store = startBucket(l)
	}
	l.plane.createKeys()
	l.controllers = l.newControllers(l.members)
	servers := slices.Clone(l.controllers[:min(2, l.members)])
	if l.apart {
		for i := range servers {
			servers[i] = l.newMachine("", true)
		}
	}
	l.createInventory(servers)
	l.muster("trust --yes")
	l.muster("apply --yes")
	return servers
}

func (l *life) install() {
	l.plane.start(l.installMembers()...)
	l.startWriter(writer.ConfigMaps)
	if l.events {
		l.startWriter(writer.Events)
	}
	l.saveKubernetesKeys()
	if !l.released {
		l.clusterIsWell()
	}
}

// saveKubernetesKeys takes the step that the manual asks for once Kubernetes runs. status warns until then.
func (l *life) saveKubernetesKeys() {
	l.kubernetesWorks()
	l.muster("apply --yes")
}

// newControllers boots machines. Only the first ones of an external cluster can get a kube-apiserver.
func (l *life) newControllers(count int) (added []*realhost.Host) {
	for range count {
		added = append(added, l.newMachine("", l.stacked || !l.apart && l.created < 2))
	}
	return added
}

// newMachine boots a machine with a new address and an unknown host key. Without a name it gets a new one.
func (l *life) newMachine(name string, forKubernetes bool) *realhost.Host {
	l.created++
	number := 10 + l.created
	if name == "" {
		name = fmt.Sprint("node", number)
	}
	m := l.NewHost(*files+"/rootfs", name, number)
	l.machines = append(l.machines, m)
	l.t.Cleanup(func() { l.explainFailure(m) })
	l.Must("rm .ssh/known_hosts")
	l.plugIn(m)
	if l.sudo {
		l.check(os.Remove(m.Path("/root/.ssh/authorized_keys")))
	}
	if l.disk {
		m.AddDisk(dataDisk)
	}
	if l.bucket {
		l.store.giveRole(m)
	} else {
		m.Mount(filepath.Join(l.Dir, "shared"), backupDirectory, "rw")
		// A shared directory needs the same user ID on all hosts, and two clusters create their users in any order.
		l.Must(`useradd --prefix "$1" --system --uid 900 --user-group muster`, m.Path("/"))
	}
	l.holdDelayLock(m)
	m.Mount(*kubernetes, kubernetesPrograms, "ro")
	if forKubernetes && l.pods {
		l.bootWithKubelet(m)
	} else {
		l.check(os.Symlink("/dev/null", m.Path("/etc/systemd/system/containerd.service")))
		m.Boot()
	}
	l.addExtra(number, l.twoInterfaces)
	if l.password {
		askForPassword(m)
	}
	return m
}

// delayUnit makes logind delay each reboot, as a kubelet with shutdownGracePeriod does.
const delayUnit = `[Unit]
Wants=systemd-logind.service
After=systemd-logind.service
[Service]
ExecStart=systemd-inhibit --mode=delay --what=shutdown --who=grace tail -f /dev/null
Restart=always
`

func (l *life) holdDelayLock(m *realhost.Host) {
	m.Write("/etc/systemd/logind.conf.d/grace.conf", "[Login]\nInhibitDelayMaxSec=12\n")
	m.Write(unitFile("grace"), delayUnit)
	l.check(os.Symlink(unitFile("grace"), m.Path("/etc/systemd/system/multi-user.target.wants/grace.service")))
}

func (l *life) bootWithKubelet(m *realhost.Host) {
	for _, overlay := range []string{"../../support/testenv/realhost/testdata/node", "testdata/standalone"} {
		dir, err := filepath.Abs(overlay)
		l.check(err)
		l.Must(`cp -r "$1/." "$2"`, dir, m.Path("/"))
	}
	m.Mount(*files+"/kubernetes", "/opt/kubernetes", "ro")
	m.AddDisk("/var/lib/containerd")
	m.AddDisk("/var/lib/kubelet")
	m.Boot()
	importImages(m, "pause")
	m.Must("mkdir -p " + manifests + "; systemctl enable --now kubelet")
}

// retire destroys the machines that have nothing to do any more.
func (l *life) retire() {
	l.machines = slices.DeleteFunc(l.machines, func(m *realhost.Host) bool {
		idle := !slices.Contains(l.controllers, m) && !slices.Contains(l.plane.machines(), m)
		if idle {
			m.Remove()
		}
		return idle
	})
}

// explainFailure runs before the machine is removed.
func (l *life) explainFailure(m *realhost.Host) {
	if !l.t.Failed() || !slices.Contains(l.machines, m) {
		return
	}
	if m == l.machines[len(l.machines)-1] {
		inventory, _ := l.Run("cat muster.yaml")
		l.logf("the inventory in %s:\n%s", l.Dir, inventory)
		<-time.After(*hold)
	}
	out, _ := m.Run(`{ for unit in musterd musterd-events kubelet kube-apiserver kube-controller-manager; do journalctl -q -u $unit -n 30; done
tail -n 30 /var/log/pods/*/*/*.log || true; pgrep -af 'kube-apiserver -[-]'; } | cut -c-400`)
	l.logf("the logs of %s at %s:\n%s", m.Name, m.Address, out)
}

func (l *life) login(m *realhost.Host) string {
	return map[bool]string{true: "admin@", false: "root@"}[l.sudo] + l.sshAddress(numberOf(m))
}

// createInventory begins with the file of muster init.
func (l *life) createInventory(apiServers []*realhost.Host) {
	words := []string{"init", "--cluster", mainCluster, "--backup-to", map[bool]string{true: bucketPlace, false: backupDirectory}[l.bucket]}
	if l.stacked {
		words, apiServers = append(words, "--topology", "stacked"), nil
	}
	for _, m := range l.controllers {
		words = append(words, l.login(m))
	}
	l.muster(strings.Join(words, " "))
	main := l.readInventory()[0]
	delete(main, "controllers") // they get names
	if l.server != "" {
		main.section("server")["binary"] = l.server
		delete(main, "backup")
	}
	if l.bucket {
		main.section("backup")["endpoint"] = bucketEndpoint
	}
	for _, m := range apiServers {
		list, _ := main.section("kubernetes")["apiservers"].([]any)
		main.section("kubernetes")["apiservers"] = append(list, document{"name": m.Name, "address": l.sshAddress(numberOf(m))})
	}
	all := []document{main}
	if l.events {
		all = append(all, document{
			"cluster": eventsCluster, "instance": eventsCluster, "ssh": main["ssh"], "pki": document{"dir": mainCluster + "-pki"},
			"server": document{"clientPort": 3379, "peerPort": 3380, "metricsPort": 3381}, "kubernetes": document{"resources": []string{"events"}},
		})
	}
	for _, d := range all {
		if l.disk {
			d.section("server")["dataDir"] = fmt.Sprint(dataDisk, "/", d["cluster"])
		}
	}
	l.writeInventory(all)
	l.listControllers()
}
