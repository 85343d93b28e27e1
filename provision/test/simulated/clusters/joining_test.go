package clusters

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"muster/kvserver/report"
	"muster/provision/test/support/testenv"
)

// mustNotJoin moves the cluster from the first host to the second one, and demands a refusal before the member list changes.
func (l *lab) mustNotJoin(extra string, texts ...string) {
	l.t.Helper()
	l.loadHosts(extra, l.hosts[1])
	_ = l.mustFail(texts...)
	l.loadHosts("", l.hosts[0])
	list, err := l.client(0).MemberList(l.context())
	if l.must(err); len(list.Members) != 1 {
		l.t.Fatalf("the members are %v", list.Members)
	}
}

func TestMoveKeepsTheServerOfAnEtcd(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	etcd := "server: {binary: " + buildEtcd(t) + "}\n"
	l.loadHosts(etcd, l.hosts[0])
	l.mustApply()
	l.mustNotJoin("", "musterd cannot join a cluster of etcd", "on the present hosts first")
	l.mustNotJoin("server: {binary: "+testenv.EtcdLauncher(t, "3.6.7")+"}\n", "cannot join a newer cluster")
	l.loadHosts(etcd, l.hosts[1])
	l.mustApply()
}

func TestMoveKeepsTheServerOfAMusterd(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[0])
	l.mustApply()
	l.mustNotJoin("server: {binary: "+buildEtcd(t)+"}\n", "cannot join a cluster of musterd")

	content, err := os.ReadFile(testenv.Program(t, "musterd"))
	l.must(err)
	distant, release := filepath.Join(l.dir, "musterd"), "9"+report.Release()[1:]
	l.must(os.WriteFile(distant, bytes.ReplaceAll(content, []byte("release <"+report.Release()), []byte("release <"+release)), 0o700))
	l.mustNotJoin("server: {binary: "+distant+"}\n", "controller-1 cannot join controller-0", release+" in one step is not supported")
}
