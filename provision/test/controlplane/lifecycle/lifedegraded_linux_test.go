package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"sync"
)

// mayBeginDegraded chooses the jobs that begin with one kube-apiserver stopped. They keep the members and the CA.
func (l *life) mayBeginDegraded(job string) bool {
	restartsMembers := job == setting || job == upgrade
	return !l.released && (job == reboot || job == renew || (restartsMembers && !l.stacked))
}

// doWithOneAPIServer stops the second kube-apiserver, and expects muster to spare the first.
func (l *life) doWithOneAPIServer(job string) {
	working, stopped := l.plane.machines()[0], l.plane.machines()[1]
	stop, start := "systemctl stop "+apiServer, "systemctl start "+apiServer
	if l.pods {
		stop, start = "mv "+manifests+"/"+apiServer+".yaml /root", "mv /root/"+apiServer+".yaml "+manifests
	}
	resume := sync.OnceFunc(func() {
		stopped.Must(start)
		l.plane.awaitReady(stopped)
	})
	fmt.Printf(summary+"%s begins without the kube-apiserver on %s\n", job, stopped.Name)
	stopped.Must(stop)
	l.within(startPatience, func() error {
		_, err := stopped.Run("! pgrep -x " + apiServer)
		return err
	})
	if job == reboot {
		out, err := l.try("exec --rolling -o json --cluster " + mainCluster + " " + working.Name + " -- reboot")
		if err == nil || !strings.Contains(out, "last-apiserver") || !strings.Contains(out, stopped.Name) {
			l.fatalf("the last kube-apiserver was not spared: %v", err)
		}
		returnsWithReboot := !l.pods && slices.Contains(l.controllers, stopped)
		if slices.Contains(l.controllers, working) && !returnsWithReboot {
			resume()
		}
	}
	l.do(job)
	resume()
}
