package partialrestore

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/kvserver/test/support/writer"
)

var (
	kubernetes = flag.String("partial.kubernetes", "", "directory with kube-apiserver and kube-controller-manager")
	programs   = flag.String("partial.programs", "", "directory with muster, musterd and musterctl")
	logs       = flag.String("partial.logs", "", "directory for the logs of the servers")
	firstSeed  = flag.Uint64("partial.seed", 0, "the first seed")
	seeds      = flag.Uint64("partial.seeds", 50, "number of seeds")
)

// TestPartialRestore runs the seeds of each setup side by side, on one control plane.
func TestPartialRestore(t *testing.T) {
	if *kubernetes == "" {
		t.Skip("it needs Kubernetes; run make test-partial-restore")
	}
	check(t, os.MkdirAll(*logs, 0o700))
	setups := []setup{
		{name: "plain", prefix: "/registry"},
		{name: "secrets", prefix: "/kubernetes.io", encrypted: "secrets"},
		{name: "everything", prefix: "/registry/blue", encrypted: "*.*"},
		{name: "rotated", prefix: "/registry", encrypted: "secrets", rotated: true},
		{name: "cbor", prefix: "/registry/green", cbor: true},
	}
	seedsOf := map[setup][]uint64{}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		s := setups[seed%uint64(len(setups))]
		seedsOf[s] = append(seedsOf[s], seed)
	}
	for _, s := range setups {
		for batch := range slices.Chunk(seedsOf[s], 10) {
			t.Run(s.name, func(t *testing.T) { runEpisodes(t, startPlane(t, s), batch) })
		}
	}
}

func runEpisodes(t *testing.T, p *plane, seeds []uint64) {
	defer func() {
		for _, volume := range p.list(t, volumes) {
			os.Remove(volume.Spec.HostPath.Path)
		}
	}()
	var episodes []*episode
	for i, seed := range seeds {
		episodes = append(episodes, &episode{application: application{p, seed, fmt.Sprint("app", seed), 30000 + i}, random: rand.New(rand.NewPCG(seed, 2))})
	}
	all := func(name string, step func(*episode, *testing.T)) {
		var running sync.WaitGroup
		for _, e := range episodes {
			running.Go(func() {
				e.failed = e.failed || !t.Run(fmt.Sprint(name, "-seed-", e.seed), func(t *testing.T) {
					t.Cleanup(func() {
						if t.Failed() {
							t.Log(e.transcript)
						}
					})
					step(e, t)
				})
			})
		}
		running.Wait()
	}
	all("deploy", (*episode).deploy)
	all("accident", (*episode).accident)
	if p.rotated {
		p.rotate()
	}
	all("aftermath", (*episode).aftermath)
	bystander := writer.Start(t, 200*time.Millisecond, writer.ConfigMaps.Through(p.request))
	all("restore", (*episode).restore)
	p.checkUndisturbed(bystander)
	p.works()
	all("restored", (*episode).checkRestored)
	all("upgrade", (*episode).mayUpgrade)
	check(t, p.checker.Finished(p.request))
	all("overwrite", (*episode).overwrite)
	p.works()
	all("overwritten", (*episode).checkHarmless)
	all("undo", (*episode).undo)
	p.works()
	all("undone", (*episode).checkUndone)
	if !t.Failed() && !strings.Contains(p.muster(t, "top --interval 1s -o json"), `"kube-system"`) {
		t.Error("top does not find the namespaces")
	}
}

// checkUndisturbed requires that a client in another namespace has had no error, and has lost no write.
func (p *plane) checkUndisturbed(w *writer.Writer) {
	w.Await(1)
	w.Stop()
	if w.TakeOutage().Failures > 0 {
		p.t.Error("a write in another namespace has failed during the restore")
	}
	stored, err := writer.ConfigMaps.Stored(p.request)
	check(p.t, err)
	check(p.t, w.Acknowledged().Check(stored))
}

type episode struct {
	application
	random     *rand.Rand
	failed     bool
	transcript string

	// deleted is the key that the operator asks backup history for.
	deleted, command     string
	redeployed, upgraded bool
	// original are the objects before the accident, before those before the first restore, and
	// working those that must survive the last one.
	original, before, working objects
	inUse                     []object
	runs                      []run
}

// run is the outcome of a restore.
type run struct {
	Plan struct {
		Writes, LeftOut []write
	}
	Overtaken []string
	code      int
	wayBack   string
}

type write struct{ Key, Action string }

func (e *episode) accident(t *testing.T) {
	e.create(t, path(e.namespace, "widgets"), `{apiVersion: %s.test/v1, kind: Widget, metadata: {name: orphan, ownerReferences: [{apiVersion: v1, kind: Secret, name: gone, uid: gone}]}}`, e.namespace)
	eventually(t, "the garbage collector to watch the widgets", func() bool { return !e.exists(path(e.namespace, "widgets") + "/orphan") })
	e.original = e.objects(t)
	var url string
	switch e.random.IntN(8) {
	case 0, 1:
		url, e.deleted = definitions+"/"+e.definition(), "/apiextensions.k8s.io/customresourcedefinitions/"+e.definition()
	case 2:
		url, e.deleted = path(e.namespace, "deployments")+"/web", "/deployments/"+e.namespace+"/web"
	case 3:
		url, e.deleted = namespaces+"/"+e.namespace, "/configmaps/"+e.namespace+"/settings"
	default:
		url, e.deleted = namespaces+"/"+e.namespace, "/namespaces/"+e.namespace
	}
	e.remove(t, url)
}

func (e *episode) aftermath(t *testing.T) {
	if e.redeployed = e.random.IntN(5) < 2; e.redeployed {
		e.deploy(t)
	} else if e.random.IntN(3) == 0 {
		e.takeNodePort()
	}
}

// takeNodePort fails while the port is reserved.
func (e *episode) takeNodePort() {
	e.request(http.MethodPost, path("default", "services"), e.nodePortService(e.namespace))
}

var printedCommand = regexp.MustCompile(`(?m)^  \S*muster restore .*`)

func (e *episode) restore(t *testing.T) {
	eventually(t, "the deletion in the backup", func() bool {
		stdout, stderr, _ := e.shell(t, musterCommand+"backup history "+e.prefix+e.deleted+" hosts/controller-0/root/var/lib/store")
		e.transcript, e.command = e.deleted+"\n"+stdout+stderr, printedCommand.FindString(stdout)
		return strings.Contains(stdout, " deleted ")
	})
	e.remember(t)
	e.before = e.working
	e.paste(t, e.command)
}

func (e *episode) settings() string { return path(e.namespace, "configmaps") + "/settings" }

func (e *episode) mayUpgrade(t *testing.T) {
	if e.upgraded = e.seed%3 != 2; e.upgraded {
		e.upgrade(t)
	}
}

func (e *episode) overwrite(t *testing.T) {
	e.must(t, http.MethodPatch, e.settings(), `{"data":{"state":"new"}}`)
	if e.random.IntN(2) == 0 {
		e.must(t, http.MethodPatch, path(e.namespace, "statefulsets")+"/db", `{"spec":{"replicas":2}}`)
		eventually(t, "another volume", func() bool { return e.objects(t)[claims+"/data-db-1"].Status.Phase == "Bound" })
	}
	e.remember(t)
	e.paste(t, e.command+" --overwrite --namespace "+e.namespace)
	e.awaitRollout(t)
	same := e.working["deployments/web"].Metadata.UID == e.original["deployments/web"].Metadata.UID
	if bad := e.list(t, path(e.namespace, "pods")+"?labelSelector=version"); same && e.encrypted != "*.*" && len(bad) > 0 {
		t.Errorf("%d Pods of the bad rollout remain", len(bad))
	}
}

func (e *episode) undo(t *testing.T) {
	first, second := e.runs[0], e.runs[1]
	if second.wayBack != "" {
		e.paste(t, second.wayBack)
		e.awaitRollout(t)
	}
	if !strings.Contains(string(e.must(t, http.MethodGet, e.settings(), "")), `"state":"new"`) {
		t.Error("the way back has not brought back the value")
	}
	if first.wayBack != "" {
		e.paste(t, first.wayBack)
	}
	for _, r := range e.runs[2:] {
		if r.code != 0 {
			t.Error("the way back fails")
		}
	}
}

func (e *episode) remember(t *testing.T) {
	e.working = e.objects(t)
	e.inUse = slices.DeleteFunc(e.list(t, volumes), func(v object) bool { return v.Status.Phase != "Bound" || !e.working.hasUID(v.Spec.ClaimRef.UID) })
}

// paste runs a restore, and follows the first hint of a refusal.
func (e *episode) paste(t *testing.T, command string) {
	var stdout, stderr string
	var code int
	watchers := e.watch(t)
	defer watchers.stop()
	eventually(t, "the snapshots of other seeds", func() bool {
		stdout, stderr, code = e.shell(t, command+" --yes -o json")
		return !strings.Contains(stderr, "another process is saving a snapshot")
	})
	e.transcript += fmt.Sprintf("$%s\n%s%sexit code %d\n", command, stdout, stderr, code)
	if code == 1 && strings.Contains(stdout+stderr, "--unverified skip") && (e.rotated || e.encrypted == "*.*") && !strings.Contains(command, "--unverified") {
		e.paste(t, command+" --unverified skip")
		return
	}
	r := run{code: code, wayBack: printedCommand.FindString(stderr)}
	lines := json.NewDecoder(strings.NewReader(stdout)) // the plan and the result
	noPlan, noResult := lines.Decode(&r), lines.Decode(&r)
	if noPlan != nil || noResult != nil || !strings.Contains(stdout, `"kind":"result"`) {
		t.Fatal("the command has no result")
	}
	t.Logf("%d writes, %d left out, exit code %d", len(r.Plan.Writes), len(r.Plan.LeftOut), code)
	watchers.checkEvents(t, r)
	e.runs = append(e.runs, r)
}

func (e *episode) keys(t *testing.T) []string {
	return strings.Fields(e.muster(t, "ctl -- get / --prefix --keys-only --command-timeout 1m --dial-timeout 1m"))
}

// checkRestored requires everything back, unless something has taken its place or is unreadable.
func (e *episode) checkRestored(t *testing.T) {
	e.checkHarmless(t)
	if e.redeployed {
		return
	}
	if e.runs[0].code != 0 {
		t.Error("the printed command fails")
	}
	now := e.objects(t)
	for name, o := range e.original {
		switch resource, _, _ := strings.Cut(name, "/"); {
		case now[name].Metadata.UID == o.Metadata.UID:
			e.checkContent(t, o, now[name])
		case len(e.working) > 0 && (resource == "pods" || resource == "replicasets"):
		case len(e.working) > 0 && e.encrypted == "*.*" && resource != "widgets" && strings.HasSuffix(e.deleted, e.definition()):
		case resource == "services" && (e.encrypted == "*.*" || name == "services/public" && e.exists(path("default", "services")+"/"+e.namespace)):
		case resource == "secrets" && e.rotated:
		default:
			t.Errorf("%s has not come back", name)
		}
	}
}

func (e *episode) checkContent(t *testing.T, before, now object) {
	address := before.Spec.ClusterIP
	if now.Spec.ClusterIP != address || now.Data.Password != before.Data.Password || now.Metadata.DeletionTimestamp != "" {
		t.Errorf("%+v has come back as %+v", before, now)
	}
	if address != "" {
		eventually(t, "the reservation of "+address, func() bool { return e.exists("/apis/networking.k8s.io/v1/ipaddresses/" + address) })
	}
}

func (e *episode) checkUndone(t *testing.T) {
	keys, last := e.keys(t), e.runs[len(e.runs)-1]
	for _, w := range e.runs[0].Plan.Writes {
		named := slices.ContainsFunc(last.Plan.LeftOut, func(left write) bool { return left.Key == w.Key })
		if slices.Contains(keys, w.Key) && !named {
			t.Errorf("%s exists after the way back", w.Key)
		}
	}
	e.working = e.before
	e.checkHarmless(t)
}

func (e *episode) checkHarmless(t *testing.T) {
	present := e.list(t, volumes)
	for _, volume := range e.inUse {
		_, err := os.Stat(volume.Spec.HostPath.Path)
		if !slices.ContainsFunc(present, func(v object) bool { return v.Metadata.UID == volume.Metadata.UID && v.Status.Phase == "Bound" }) || err != nil {
			t.Errorf("a volume in use was lost: %s; its files: %v", volume.Metadata.Name, err)
		}
	}
	now := e.objects(t)
	if orphans := now.orphans(); len(orphans) > 0 {
		t.Errorf("objects lack their controller: %v", orphans)
	}
	for name, o := range e.working {
		if rolled := e.upgraded && strings.HasPrefix(name, "pods/web-"); !rolled && now[name].Metadata.UID != o.Metadata.UID {
			t.Errorf("%s was deleted or replaced", name)
		}
	}
	if _, ok := now["services/public"]; ok {
		e.takeNodePort()
	}
	holders := map[any]string{}
	for _, service := range e.list(t, "/api/v1/services") {
		for _, address := range []any{service.Spec.ClusterIP, service.Spec.Ports[0].NodePort} {
			if other := holders[address]; other != "" && address != 0 && (other == e.namespace || service.Metadata.Namespace == e.namespace) {
				t.Errorf("%v is used twice", address)
			}
			holders[address] = service.Metadata.Namespace
		}
	}
	keys, last := e.keys(t), e.runs[len(e.runs)-1]
	for _, w := range last.Plan.Writes {
		if last.code != 1 && w.Action != "delete" && !slices.Contains(keys, w.Key) {
			t.Errorf("%s was promised, and is missing", w.Key)
		}
	}
}
