package lifecycle

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"muster/kvserver/test/support/kubeworks"
	"muster/kvserver/test/support/writer"
	"muster/provision"
)

const (
	longestOutage = 5 * time.Second
	// settlePatience is how long Kubernetes and status may take after a job.
	settlePatience = 90 * time.Second
	// controllerPatience covers two pauses of client-go. After several restarts of its kube-apiserver, a
	// controller waits up to a minute before it watches again, and as long before it lists again.
	controllerPatience = 150 * time.Second
	// backupAge is three intervals of the continuous backup.
	backupAge = 30 * time.Second
)

func (l *life) doAndCheck(job string) {
	mustServe := len(l.controllers) >= 3 && len(l.plane.machines()) >= 2 && job != restore
	if mustServe && l.mayBeginDegraded(job) {
		l.doWithOneAPIServer(job)
	} else {
		l.do(job)
	}
	l.retire()
	l.kubernetesWorks()
	l.clusterIsWell()
	if outage := l.longestOutage(); mustServe && outage > longestOutage {
		l.fatalf("the API was away for %.1f s", outage.Seconds())
	}
}

// kubernetesWorks also finds every acknowledged write through every kube-apiserver.
func (l *life) kubernetesWorks() {
	l.logf("checking Kubernetes")
	var servers []kubeworks.Server
	for _, m := range l.plane.machines() {
		servers = append(servers, apiOf(m))
	}
	ctx, stop := context.WithCancel(l.t.Context())
	defer stop()
	go actAsNode(ctx, servers[0])
	l.check(l.checker.Check(servers, func(below string) ([]string, error) {
		keys, err := l.Run(`muster ctl --cluster "$1" -- get --prefix --keys-only "/registry$2" 2>/dev/null`, mainCluster, below)
		return strings.Fields(keys), err
	}))
	for _, m := range l.plane.machines() {
		for resource, w := range l.writers {
			var written, found writer.Writes
			l.within(settlePatience, func() (err error) {
				if err = w.Write(ctx, resource.Through(apiOf(m))); err == nil {
					written = w.Acknowledged()
					found, err = resource.Stored(apiOf(m))
				}
				return err
			})
			if err := written.Check(found); err != nil {
				l.fatalf("%s through %s: %v", resource, m.Name, err)
			}
		}
	}
}

// absentNode has the Pods of the check. No container runs for them.
const (
	absentNode = "absent"
	absentPod  = "nodeName: " + absentNode + ", terminationGracePeriodSeconds: 0, containers: [{name: c, image: none}]"
)

// actAsNode reports the Pods as ready. The check notices the requests that fail.
func actAsNode(ctx context.Context, api kubeworks.Server) {
	const pods = "/api/v1/namespaces/works/pods"
	api(http.MethodPost, "/api/v1/nodes", "metadata: {name: "+absentNode+"}")
	for ; ctx.Err() == nil; <-time.After(300 * time.Millisecond) {
		var pending struct {
			Items []struct{ Metadata struct{ Name string } }
		}
		text, _ := api(http.MethodGet, pods+"?fieldSelector=status.phase%3DPending", "")
		json.Unmarshal(text, &pending)
		for _, pod := range pending.Items {
			api(http.MethodPatch, pods+"/"+pod.Metadata.Name+"/status",
				`{"status": {"phase": "Running", "podIP": "10.244.0.1", "conditions": [{"type": "Ready", "status": "True"}]}}`)
		}
	}
}

// ofBusyMachine has the findings that other tests on the same machine can cause.
var ofBusyMachine = []string{"slow-disk", "slow-processor"}

// status returns an error unless the cluster has the controllers as members, and no finding.
func (l *life) status(cluster string) (s provision.Status, err error) {
	out, failure := l.try("status -o json --cluster " + cluster + " >status.json")
	text, err := l.Run("cat status.json")
	if err == nil {
		err = json.Unmarshal([]byte(text), &s)
	}
	if err != nil {
		return s, fmt.Errorf("status: %w\n%s", err, out)
	}
	for _, f := range s.Findings {
		l.logf("%s: %s: %s; %s", f.Code, f.Where, f.What, f.Remedy)
		if !slices.Contains(ofBusyMachine, f.Code) {
			return s, fmt.Errorf("the status of %s has %s: %s: %s", cluster, f.Code, f.Where, f.What)
		}
	}
	if len(s.Members) != len(l.controllers) {
		return s, fmt.Errorf("%s has %d members on %d controllers", cluster, len(s.Members), len(l.controllers))
	}
	return s, failure
}

// awaitBackup waits for a green status in which the continuous backup has all writes up to a time.
func (l *life) awaitBackup(upTo time.Time) {
	l.within(settlePatience, func() error {
		s, err := l.status(mainCluster)
		if err == nil && (s.Backups == nil || s.Backups.Complete.Before(upTo)) {
			err = fmt.Errorf("the continuous backup does not reach %v: %+v", upTo, s.Backups)
		}
		return err
	})
}

func (l *life) clusterIsWell() {
	l.awaitBackup(time.Now().Add(-backupAge))
	if l.events {
		l.within(settlePatience, func() error {
			_, err := l.status(eventsCluster)
			return err
		})
	}
	_, err := l.try("plan") // exits with 2 if changes are due
	l.check(err)
	_, err = l.try("backup verify --cluster " + mainCluster)
	l.check(err)
}
