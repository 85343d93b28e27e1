package clusters

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/pki"
	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/operation/restore"
	"muster/provision/snapshot"
)

// findingOf returns the finding of status with a code, or the zero one.
func (l *lab) findingOf(code string) provision.Finding {
	l.t.Helper()
	all := l.status().Findings
	if at := slices.IndexFunc(all, func(f provision.Finding) bool { return f.Code == code }); at >= 0 {
		return all[at]
	}
	return provision.Finding{}
}

func (l *lab) warningsOfRenewal() string {
	l.t.Helper()
	l.events.reset()
	if _, err := provision.RenewCertificates(l.context(), l.cluster, l.opts, provision.Renewal{}); err != nil {
		l.fatal(err)
	}
	return strings.Join(l.events.texts(engine.Warning), "\n")
}

func (l *lab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.fatal(err)
	}
}

func TestExportFromBeforeANewCAIsNamed(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	store, dir := provision.Certificates(l.cluster, l.opts), filepath.Join(t.TempDir(), "app")
	export := func(client string) []pki.File {
		pair, _, err := store.Client(l.context(), desired.Certificates(l.cluster), client)
		l.must(err)
		return pki.ExportOf(store.Trusted(), client, pair)
	}
	exportApp := func() {
		files := export("app")
		_, err := store.Export(dir, files)
		l.must(err)
		l.must(store.NoteCopy(l.context(), files, pki.Destination{Dir: dir, Args: []string{"certs", "export", "--client", "app", dir}}))
	}
	expect := func(when string, app, unrecorded bool) {
		t.Helper()
		var remedies string
		for _, f := range l.status().Findings {
			remedies += f.Remedy
		}
		check := strings.Join(l.checkCertificates().Problems, "\n")
		for command, text := range map[string]string{"status": remedies, "certs check": check, "certs renew": l.warningsOfRenewal()} {
			if strings.Contains(text, "muster certs export --client app "+dir) != app || strings.Contains(text, "--client old ") != unrecorded {
				t.Errorf("%s, %s says: %s", when, command, text)
			}
		}
	}
	exportApp()
	export("old") // as a release before 0.9.0 did
	expect("at first", false, false)
	_, err := provision.RotateCA(l.context(), l.cluster, l.opts, "")
	l.mustSay(err, "muster certs export --client app "+dir)
	l.accepts(provision.Outage)
	_, err = provision.RotateCA(l.context(), l.cluster, l.opts, "")
	l.must(err)
	expect("with a new CA", true, true)
	exportApp()
	expect("after a new export", false, true)
}

func TestStatusNoticesThatNoJobRenews(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.load("ignoreWarnings: [no-renewal]\n") // the job is expected on another machine
	l.mustApply()
	l.age(13*time.Hour, false) // of 61: less than a quarter, and more than a sixth
	if f := l.findingOf("renewal-overdue"); !f.Warning || !strings.Contains(f.Remedy, "17 3 * * * ") {
		t.Errorf("long after they were due: %+v", l.status().Findings)
	}
	if warnings := l.warningsOfRenewal(); warnings != "" || l.findingOf("renewal-overdue").Code != "" {
		t.Errorf("after the renewal: %s %+v", warnings, l.status().Findings)
	}
}

func TestStatusNoticesALostKubernetes(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	install := func(value string) {
		_, err := l.client(0).Delete(l.context(), "/registry/", clientv3.WithPrefix())
		l.must(err)
		if value != "" {
			_, err = l.client(0).Put(l.context(), "/registry/namespaces/kube-system", value)
			l.must(err)
		}
	}
	expect := func(when string, lost bool) {
		t.Helper()
		if s := l.status(); s.Healthy == lost || strings.HasPrefix(s.Verdict.Text, "KUBERNETES LACKS") != lost {
			t.Fatalf("%s: %s: %+v", when, s.Verdict.Text, s.Findings)
		}
	}
	const first, second = "k8s\x00*$11111111-1111-1111-1111-111111111111", "k8s\x00*$22222222-2222-2222-2222-222222222222"
	install(first)
	l.warningsOfRenewal() // the daily job is the only command that sees it
	install("")
	expect("without the namespace", true)
	install(second)
	l.opts.AskKubernetes = true
	if left := l.mustApply().Remaining; len(left) != 1 || left[0].Code != "kubernetes-lost" {
		t.Errorf("apply names the problems %+v", left)
	}
	expect("with another one", true)
	if warnings := l.warningsOfRenewal(); !strings.Contains(warnings, "were deleted") {
		t.Errorf("the daily job says: %s", warnings)
	}
	install(first)
	expect("after a partial restore", false)

	saved := l.mustBackup(snapshot.Place{Dir: t.TempDir()})
	install("k8s:enc:aescbc:v1:a")
	accepting := l.opts
	accepting.NewKubernetes = true
	_, err := provision.GetStatus(l.context(), l.cluster, accepting)
	l.must(err)
	expect("after a person has accepted it", false)
	install("k8s:enc:aescbc:v1:a")
	expect("with another encrypted one", true)
	l.mustRestore(saved.Path, func(restore.Loss) (bool, error) { return true, nil })
	expect("after a restore", false)
}
