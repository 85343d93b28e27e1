package clusters

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/pki"
	"muster/provision"
	"muster/provision/internal/workstation"
)

// freshClone leaves the workstation only what a team commits.
func (l *lab) freshClone() {
	l.t.Helper()
	l.must(os.RemoveAll(workstation.Dir(l.cluster)))
}

// commit returns a function that takes the certificate directory back to its present state.
func (l *lab) commit() (checkOut func()) {
	l.t.Helper()
	saved, dir := filepath.Join(l.t.TempDir(), "pki"), l.cluster.PKI.Dir
	l.must(os.CopyFS(saved, os.DirFS(dir)))
	return func() { l.must(errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(saved)))) }
}

func TestFreshCloneMovesTheData(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[0])
	id := l.mustApply().Status.ClusterID
	l.put(0, "greeting", "hello")
	list, err := os.ReadFile(workstation.MemberListPath(l.cluster))
	l.must(err)
	l.freshClone()
	l.status()
	l.mustBeDone()
	if again, _ := os.ReadFile(workstation.MemberListPath(l.cluster)); string(again) != string(list) {
		t.Errorf("the member list has changed although the members have not:\n%s\n%s", list, again)
	}

	l.freshClone()
	l.loadHosts("", l.hosts[1])
	if moved := l.mustApply().Status.ClusterID; moved != id {
		t.Errorf("the new host has cluster %s, and the former one had %s", moved, id)
	}
}

func TestFreshCloneCreatesNoEmptyCluster(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[0])
	l.mustApply()
	l.must(l.hosts[0].Close())
	l.loadHosts("", l.hosts[1])
	l.freshClone()
	l.mustFail("lists the members of cluster test")

	l.must(os.RemoveAll(filepath.Join(l.cluster.PKI.Dir, pki.MembersDir))) // as 0.11.0 has left the directory
	l.freshClone()
	l.mustFail("has the certificates of controller-0")
	l.opts.NewCluster = true
	l.mustApply()

	l.opts.NewCluster = false
	l.mustReset(provision.ResetOptions{Data: true})
	l.freshClone()
	l.mustApply()
}

// The state file is from a cache, and the inventory is newer than all other files.
func TestOlderCommitRemovesNoMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[0])
	l.mustApply()
	older := l.commit()
	l.load("")
	l.mustApply()
	older()
	l.loadHosts("", l.hosts[0])
	l.mustFail("the inventory lacks the machine of the healthy member controller-1")
}

func TestOlderCommitAddsNoRemovedMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.mustApply()
	older := l.commit()
	remove := func() {
		_, err := provision.Remove(l.context(), l.cluster, l.opts, "controller-1", provision.ResetOptions{Data: true})
		l.must(err)
	}
	remove()
	older()
	l.freshClone()
	l.mustFail("controller-1 was removed from the cluster", "muster remove controller-1")
	remove()
	if members := l.mustApply().Status.Members; len(members) != 2 {
		t.Errorf("with the current member list, the cluster gets %+v", members)
	}
}

func TestFreshCloneNoticesThatKubernetesIsGone(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	const key = "/registry/namespaces/kube-system"
	isLost := func() bool {
		l.freshClone()
		return slices.ContainsFunc(l.status().Findings, func(f provision.Finding) bool { return f.Code == "kubernetes-lost" })
	}
	l.put(0, key, "11111111-2222-3333-4444-555555555555")
	if isLost() {
		t.Fatal("the first Kubernetes counts as lost")
	}
	_, err := l.client(0).Delete(l.context(), key)
	l.must(err)
	if first, second := isLost(), isLost(); !first || !second {
		t.Fatal("the loss is not reported each time")
	}
	l.opts.NewKubernetes = true
	l.status()
	if l.opts.NewKubernetes = false; isLost() {
		t.Error("another clone does not know that the loss was accepted")
	}
}

func TestOnlyAJobCountsAsTheRenewalJob(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	for _, byHand := range []bool{true, false} {
		o := l.opts
		o.ByHand = byHand
		_, err := provision.RenewCertificates(l.context(), l.cluster, o, provision.Renewal{})
		l.must(err)
		l.freshClone()
		missing := slices.ContainsFunc(l.doctor().Warnings, func(f provision.Finding) bool { return strings.Contains(f.What, "nothing renews") })
		if missing != byHand {
			t.Errorf("by hand: %t, but doctor misses the job: %t", byHand, missing)
		}
	}
}
