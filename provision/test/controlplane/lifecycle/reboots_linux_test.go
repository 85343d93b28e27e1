package lifecycle

import (
	"context"
	"time"
)

// slowPod takes a part of the kubelet's shutdownGracePeriod to end, as workloads do.
const slowPod = `apiVersion: v1
kind: Pod
metadata: {name: slow}
spec:
  hostNetwork: true
  containers:
  - {name: slow, image: "localhost:1/pause:sandbox", lifecycle: {preStop: {sleep: {seconds: 15}}}}
`

// rebootInTurn reboots three stacked nodes whose kubelets delay a shutdown.
func (c *cluster) rebootInTurn() {
	c.Write("muster.yaml", c.block(guide, "Stacked", "yaml"))
	c.Write("kubeadm.yaml", c.kubeadmConfig("")+"shutdownGracePeriod: 30s\nshutdownGracePeriodCriticalPods: 10s\n")
	c.follow(guide, "Create the control plane")
	c.startWriter()
	c.join(1)
	c.join(2)
	for _, n := range c.nodes {
		n.Write(manifests+"/slow.yaml", slowPod)
		c.await(n.Run, "systemd-inhibit --list | grep kubelet; ls /var/log/pods/default_slow-*/slow/*.log")
	}
	ctx, stop := context.WithCancel(c.t.Context())
	defer stop()
	fewest := make(chan int, 1)
	go func() { fewest <- c.fewestMembers(ctx) }()
	c.available("reboots", func() {
		c.changes("cat /proc/sys/kernel/random/boot_id", func() {
			out := c.Must("muster exec --rolling -- 'echo patched && reboot'")
			c.t.Log(out)
			c.contains(out, "systemd-inhibit --list")
		})
	})
	stop()
	if running := <-fewest; running != 2 {
		c.t.Errorf("at the worst moment %d of 3 members ran", running)
	}
	c.settled(c.nodes...)
}

// fewestMembers counts the members that listen, until the context ends.
func (c *cluster) fewestMembers(ctx context.Context) int {
	fewest := len(c.nodes)
	for ; ctx.Err() == nil; <-time.After(300 * time.Millisecond) {
		running := 0
		for _, n := range c.nodes {
			if conn, err := n.Dial(context.WithoutCancel(ctx), "127.0.0.1:2381"); err == nil {
				conn.Close()
				running++
			}
		}
		fewest = min(fewest, running)
	}
	return fewest
}
