package lifecycle

import (
	"fmt"
	"strings"

	"filippo.io/age"

	"muster/kvserver/test/support/writer"
	"muster/provision/test/support/testenv"
)

// A period has one minute, so the timers of the hosts must be closer to each other than muster sets them.
const (
	etcdInventory = `cluster: kubernetes
server: {binary: etcd}
controllers: [{name: a, address: 10.240.0.12}, {name: b, address: 10.240.0.13}, {name: c, address: 10.240.0.14}]
kubernetes: {saveKeys: true, apiservers: [{name: cp1, address: 10.240.0.11}]}
backup: {schedule: minutely, to: "s3://backups/kubernetes", endpoint: "` + bucketEndpoint + `", region: us-east-1,
  credentials: keys, recipient: %s}
`
	punctualTimer = "[Timer]\nRandomizedDelaySec=1\nAccuracySec=1\n"
)

// restoreEtcdFromBucket has a host and then the bucket fail for some periods, and then loses all members and the workstation.
func (c *cluster) restoreEtcdFromBucket() {
	store := c.startPlainBucket()
	plane, members := c.nodes[0], c.nodes[1:]
	c.nodes = c.nodes[:1]
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		c.t.Fatal(err)
	}
	for _, m := range members {
		m.Write("/etc/systemd/system/musterd-backup.timer.d/punctual.conf", punctualTimer)
	}
	c.Write("muster.yaml", fmt.Sprintf(etcdInventory, identity.Recipient()))
	c.Write("kubeadm.yaml", c.kubeadmConfig(""))
	c.Must(`umask 077; printf %s "$1" >keys; echo "$2" >identity; cp "$3" etcd`, bucketKeys, identity.String(), *files+"/etcd")
	c.follow(guide, "Create the control plane")
	if len(store.snapshots()) == 0 {
		c.t.Error("apply has ended before the first snapshot was in the bucket")
	}
	c.startWriter()
	c.Must("tar -czf archive.tar.gz *.yaml kubernetes-pki")
	workstation := func(script string) (string, error) { return c.Run(script) }
	periods := func(more int) {
		wanted := len(store.snapshots()) + more
		c.await(func(string) (string, error) {
			if have := store.snapshots(); len(have) < wanted {
				return "", fmt.Errorf("the bucket has %q", have)
			}
			return "", nil
		}, "")
	}

	members[0].PowerOff() // it has sent the first one
	periods(2)
	members[0].Boot()
	c.await(workstation, "muster status")

	store.away.Store(true)
	c.available("outage of the bucket", func() {
		c.await(workstation, "muster status >status || true; grep 'the last upload from .* has failed' status")
	})
	c.t.Log(c.Must("cat status"))
	store.away.Store(false)
	c.Must("muster apply --yes")
	c.await(workstation, "muster status >status; ! grep 'has failed' status")
	written := c.writer.Acknowledged()
	periods(2) // the first of them may have been saved already
	c.Must("mv etcd elsewhere; muster status; muster backup; muster certs renew; muster backup verify --identity identity; mv elsewhere etcd")
	c.t.Log(strings.Join(store.snapshots(), "\n"), "\n", c.Must("muster backup list"))

	c.writer.Stop()
	c.writer.KeepOnly(written)
	for i, m := range members {
		m.Remove()
		c.newNode(i + 5)
	}
	c.Must("rm -r *.yaml init.sh kubernetes-pki kubernetes-backups; tar -xzf archive.tar.gz")
	c.Must(`sed -i 's/0\.12}/0.15}/; s/0\.13}/0.16}/; s/0\.14}/0.17}/' muster.yaml; muster trust --yes`)
	c.contains(c.Must("muster status 2>&1 || true"), "run muster restore")
	last := store.snapshots()
	c.contains(c.Must("! muster restore --identity identity --yes 2>&1"), "--copy", "--yes-lose-writes kubernetes")
	out := c.Must("muster restore --identity identity --yes-lose-writes kubernetes 2>&1")
	c.t.Log(out)
	c.contains(out, "is the snapshot of", "it lacks all later writes")
	c.hasWrites(plane)
	plane.Must(kubectl + "create configmap after")
	c.contains(c.Must("muster status"), "backup location: newest snapshot")
	if len(store.snapshots()) <= len(last) {
		c.t.Error("the restored cluster has sent no snapshot")
	}
	c.restoreWithoutMuster(store.content(last[len(last)-1]), written)
}

func (c *cluster) restoreWithoutMuster(object string, written writer.Writes) {
	c.Write("object.age", object)
	c.Must(`"$1" -d -i identity object.age >object.db; "$2" snapshot restore object.db --data-dir by-hand`,
		testenv.Program(c.t, "age"), testenv.Program(c.t, "etcdutl"))
	database := c.read(c.Dir + "/by-hand/member/snap/db")
	for name := range written {
		if !strings.Contains(database, name) {
			c.t.Errorf("the data that etcdutl has restored lacks %s", name)
		}
	}
}
