package collector

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/kvserver/report"
	"muster/pki"
	"muster/provision/base/reading"
	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
)

// decision is a harmful step with its evidence, and the reason for which Allow must refuse it, if any.
type decision struct {
	name string
	op   diagnosis.Operation
	seen diagnosis.Evidence
	want diagnosis.Reason
}

var (
	yes      = readingOf(true, nil)
	refused  = connectionOf(&ssh.OpenChannelError{Reason: ssh.ConnectionFailed, Message: "Connection refused"})
	timedOut = connectionOf(context.DeadlineExceeded)

	going    = diagnosis.Endpoint{Goes: true, Open: yes}
	staying  = diagnosis.Endpoint{Open: yes}
	prefers  = diagnosis.Endpoint{Open: yes, Balancer: readingOf(diagnosis.Balancer{OnlyGoing: true, OthersFit: true}, nil)}
	alias    = diagnosis.Endpoint{Open: yes, Balancer: readingOf(diagnosis.Balancer{OnlyGoing: true}, nil)}
	balanced = diagnosis.Endpoint{Open: yes, Balancer: readingOf(diagnosis.Balancer{}, nil)}
)

// A fact changes the evidence. Those about a kube-apiserver concern the machine that was added last.
type fact func(*diagnosis.Dependents)

func bare(name string) fact {
	return func(k *diagnosis.Dependents) {
		k.Machines = append(k.Machines, diagnosis.KubeMachine{
			Name: name, Listed: !k.Stacked, Servers: readingOf([]diagnosis.KubeServer{}, nil), Unmanaged: readingOf([]diagnosis.Unmanaged{}, nil),
		})
	}
}

func last(k *diagnosis.Dependents) *diagnosis.KubeMachine { return &k.Machines[len(k.Machines)-1] }

func uses(name string, endpoints ...diagnosis.Endpoint) fact {
	return func(k *diagnosis.Dependents) {
		bare(name)(k)
		server := diagnosis.KubeServer{Runs: true, Health: healthOf(nil), Lists: []diagnosis.KubeList{{Endpoints: endpoints}}}
		last(k).Servers = reading.Value([]diagnosis.KubeServer{server})
	}
}

func answers(err error) fact {
	return func(k *diagnosis.Dependents) { last(k).Servers.OrZero()[0].Health = healthOf(err) }
}

func supervised(p diagnosis.Unmanaged) fact {
	return func(k *diagnosis.Dependents) { last(k).Unmanaged = reading.Value([]diagnosis.Unmanaged{p}) }
}

func unreadable(k *diagnosis.Dependents) {
	last(k).Servers = readingOf(last(k).Servers.OrZero(), context.DeadlineExceeded)
}
func lacksKey(k *diagnosis.Dependents) { last(k).Servers.OrZero()[0].Obstacle = "its key is missing" }
func oldCA(k *diagnosis.Dependents) {
	last(k).Servers.OrZero()[0].Distrust.Text = "it lacks the new CA"
}
func oldClient(k *diagnosis.Dependents) {
	last(k).Servers.OrZero()[0].Untrusted.Text = "it is not from the new CA"
}
func follows(k *diagnosis.Dependents)     { last(k).Servers.OrZero()[0].Follows = true }
func retires(k *diagnosis.Dependents)     { last(k).Retires = true }
func stacked(k *diagnosis.Dependents)     { k.Stacked = true }
func isCopy(k *diagnosis.Dependents)      { k.Copy = true }
func wereRemoved(k *diagnosis.Dependents) { k.Former = true }
func otherHosts(k *diagnosis.Dependents)  { k.Ledger = reading.Value(diagnosis.Remembered{Unlisted: 3}) }
func noLedger(k *diagnosis.Dependents)    { k.Ledger = readingOf(diagnosis.Remembered{}, absent("none")) }
func unused(k *diagnosis.Dependents)      { k.Store = reading.Value(diagnosis.StoreUse{}) }

func leased(address string) fact {
	return func(k *diagnosis.Dependents) {
		use := k.Store.OrZero()
		use.HasNamespaces = true
		last(k).Servers.OrZero()[0].Lease, k.Store = address, reading.Value(use)
	}
}

func noRenewals(k *diagnosis.Dependents) {
	k.Store = reading.Value(diagnosis.StoreUse{HasObjects: true, HasNamespaces: true, HasIdentities: true})
}

func given(facts ...fact) diagnosis.Evidence {
	k := diagnosis.Dependents{
		Ledger: readingOf(diagnosis.Remembered{Listed: 3}, nil), Store: readingOf(diagnosis.StoreUse{Leases: []string{"192.0.2.7"}, HasObjects: true}, nil),
	}
	for _, add := range facts {
		add(&k)
	}
	return diagnosis.Evidence{Dependents: k}
}

func founder(data *report.Data, seenCluster string) diagnosis.Evidence {
	return diagnosis.Evidence{
		Ledger: readingOf(workstation.Ledger{ClusterID: seenCluster}, nil),
		Hosts:  []diagnosis.Host{{Name: "a", Facts: readingOf(diagnosis.Facts{}, nil), Data: readingOf(diagnosis.Data{Found: data}, nil)}},
	}
}

func onA(action diagnosis.Action) diagnosis.Operation {
	return diagnosis.Operation{Action: action, Names: []string{"a"}}
}

func interruptions() []decision {
	restart, reboot, single := onA(diagnosis.Interrupt), onA(diagnosis.Interrupt), onA(diagnosis.Interrupt)
	reboot.Machine, single.Machine, single.StorePauses = "a", "a", true
	own, other, silent := uses("a", going, staying), uses("b", going, staying), answers(context.DeadlineExceeded)
	return []decision{
		{"without Kubernetes", reboot, given(), ""},
		{"before kubeadm init", reboot, given(stacked, unused, bare("a"), bare("b")), ""},
		{"one of two", reboot, given(own, other), ""},
		{"beside a private health check", reboot, given(own, other, answers(ErrPrivate)), ""},
		{"beside a private one without its lease", reboot, given(own, other, answers(ErrPrivate), leased("192.0.2.8")), diagnosis.LastAPIServer},
		{"beside a silent one that renews its lease", reboot, given(own, other, silent, leased("192.0.2.7")), ""},
		{"none renews a lease", reboot, given(own, silent, other, silent, noRenewals), ""},
		{"the only kube-apiserver", reboot, given(own), diagnosis.LastAPIServer},
		{"the only member", single, given(uses("b", going)), ""},
		{"the stopped one", reboot, given(bare("a"), other), ""},
		{"the silent one", reboot, given(own, silent, other), ""},
		{"none is ready", reboot, given(uses("b", going), answers(absent("informer-sync fails"))), diagnosis.LastAPIServer},
		{"behind a balancer", reboot, given(uses("b", prefers)), ""},
		{"beside a stopped one", reboot, given(own, bare("b")), diagnosis.LastAPIServer},
		{"beside one without a store", reboot, given(own, other, answers(ErrNoStore)), diagnosis.LastAPIServer},
		{"beside an unread one", reboot, given(own, other, unreadable), diagnosis.LastAPIServer},
		{"none is visible", reboot, given(bare("a"), bare("b")), diagnosis.LastAPIServer},
		{"the only member in the list", reboot, given(uses("b", going)), diagnosis.LastAPIServer},
		{"the only member that it reaches", reboot, given(uses("b", going, diagnosis.Endpoint{Open: refused})), diagnosis.LastAPIServer},
		{"beside a silent one", reboot, given(other, silent), diagnosis.APIServerUnknown},
		{"an unread machine", reboot, given(own, unreadable, other), diagnosis.APIServerUnknown},
		{"a missing key", reboot, given(own, lacksKey, other), diagnosis.APIServerLockOut},
		{"restart with a missing key", restart, given(other, lacksKey), diagnosis.APIServerLockOut},
		{"restart with one of two keys", restart, given(own, other, lacksKey), ""},
		{"restart of the last stacked node", restart, given(stacked, uses("a", going), bare("b")), diagnosis.LastAPIServer},
	}
}

func removals() []decision {
	remove, readdress := onA(diagnosis.Remove), onA(diagnosis.Readdress)
	return []decision{
		{"a silent member of a colleague", onA(diagnosis.Prune),
			diagnosis.Evidence{Unlisted: []diagnosis.UnlistedMember{{Name: "a", Led: refused}}}, diagnosis.InventoryOutdated},
		{"one of its members", remove, given(uses("b", going, staying)), ""},
		{"its last member", remove, given(uses("b", going)), diagnosis.APIServerCutOff},
		{"the last member of one of two", remove, given(uses("b", going), uses("c", staying)), diagnosis.APIServerCutOff},
		{"its last member times out", remove, given(uses("b", diagnosis.Endpoint{Goes: true, Open: timedOut})), diagnosis.APIServerCutOff},
		{"its other member times out", remove, given(uses("b", going, diagnosis.Endpoint{Open: timedOut})), diagnosis.APIServerCutOff},
		{"it reaches none anyway", remove, given(uses("b", diagnosis.Endpoint{Goes: true, Open: refused})), ""},
		{"it gets a new list", remove, given(uses("b", going), follows), ""},
		{"a balancer prefers the member", remove, given(uses("b", prefers)), ""},
		{"another name of the member", remove, given(uses("b", alias)), diagnosis.APIServerCutOff},
		{"move before the balancer", remove, given(otherHosts, uses("b", prefers)), diagnosis.APIServerCutOff},
		{"move after the balancer", remove, given(otherHosts, uses("b", balanced)), ""},
		{"move with an unread machine", remove, given(otherHosts, uses("b", staying), bare("c"), unreadable), diagnosis.APIServerUnknown},
		{"move with unlisted kube-apiservers", remove, given(otherHosts), diagnosis.LastAPIServer},
		{"move without Kubernetes", remove, given(otherHosts, unused), ""},
		{"a node of two", remove, given(stacked, uses("a", going), retires, uses("b", staying)), ""},
		{"the last node", remove, given(stacked, uses("a", going), retires, bare("b")), diagnosis.LastAPIServer},
		{"the last node that works", remove, given(stacked, uses("a", going), retires, uses("b", staying), answers(ErrNoStore)), diagnosis.LastAPIServer},
		{"an unread node before kubeadm init", remove, given(stacked, unused, bare("a"), retires, unreadable), ""},
		{"new address for one of its members", readdress, given(uses("b", going, staying)), ""},
		{"new address for its last member", readdress, given(uses("b", going)), diagnosis.APIServerCutOff},
		{"new address behind a balancer", readdress, given(uses("b", prefers)), diagnosis.APIServerCutOff},
	}
}

func withdrawals() []decision {
	reset, switchCA, dropCA, vouched, erase := onA(diagnosis.DeleteFiles), onA(diagnosis.SwitchCA), onA(diagnosis.DropCA), onA(diagnosis.SwitchCA), onA(diagnosis.Clear)
	vouched.Vouched = []string{"b"}
	return []decision{
		{"reset of its cluster", reset, given(uses("b", going, alias)), ""},
		{"reset of its cluster, no process", reset, given(bare("b")), ""},
		{"reset beside its cluster", reset, given(uses("b", balanced)), diagnosis.FilesInUse},
		{"reset of former hosts", reset, given(otherHosts, bare("b")), diagnosis.FilesInUse},
		{"reset with an outdated ledger", reset, given(wereRemoved, bare("b")), diagnosis.FilesInUse},
		{"reset without a ledger", reset, given(noLedger, bare("b")), diagnosis.EvidenceMissing},
		{"reset of a copy", reset, given(isCopy, bare("b")), diagnosis.FilesInUse},

		{"new CA that it trusts", switchCA, given(uses("b"), oldClient), ""},
		{"new CA that it lacks", switchCA, given(uses("b"), oldCA), diagnosis.APIServerLockOut},
		{"old CA that it needs", dropCA, given(uses("b"), oldClient), diagnosis.APIServerLockOut},
		{"new CA, none is found", switchCA, given(uses("a"), bare("b")), diagnosis.APIServerUnknown},
		{"new CA, the operator has prepared it", vouched, given(bare("b")), ""},
		{"new CA before kubeadm init", switchCA, given(unused, bare("b")), ""},
		{"new CA, a node without a control plane", switchCA, given(stacked, uses("a"), bare("b")), ""},
		{"new CA, a supervised one", switchCA, given(unused, bare("b"), supervised(diagnosis.Unmanaged{Delivered: true})), diagnosis.APIServerUnknown},
		{"new CA after its restart", switchCA, given(bare("b"), supervised(diagnosis.Unmanaged{Delivered: true, Current: true})), ""},
		{"old CA, files of its own", dropCA, given(bare("b"), supervised(diagnosis.Unmanaged{Current: true})), diagnosis.APIServerUnknown},

		{"never had a leader", erase, founder(&report.Data{Term: 1}, ""), ""},
		{"has had a leader", erase, founder(&report.Data{Term: 2}, ""), diagnosis.DataInUse},
		{"is in the state file", erase, founder(&report.Data{Term: 1}, "c1"), diagnosis.DataInUse},
		{"has unreadable data", erase, founder(nil, ""), diagnosis.EvidenceMissing},
	}
}

func harms() []decision {
	now := time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)
	exported := func(c pki.Copy) diagnosis.Evidence {
		c.Path = "clients/calico.crt"
		return diagnosis.Evidence{Now: now, Exports: readingOf([]pki.Copy{c}, nil)}
	}
	connected := func(c report.ClientCertificate) diagnosis.Evidence {
		c.Name, c.Address = "calico", "192.0.2.9"
		host := diagnosis.Host{Name: "a", Condition: readingOf(report.Condition{Clients: []report.ClientCertificate{c}}, nil)}
		return diagnosis.Evidence{Now: now, Hosts: []diagnosis.Host{host}}
	}
	leave := func(l diagnosis.Leavers) diagnosis.Operation {
		return diagnosis.Operation{Action: diagnosis.Uninstall, Leavers: l}
	}
	tomorrow, yesterday := now.AddDate(0, 0, 1), now.AddDate(0, 0, -1)
	distrust, prepared, disconnect := onA(diagnosis.Distrust), onA(diagnosis.Distrust), onA(diagnosis.Disconnect)
	prepared.Vouched = []string{"calico"}
	unsaved, withV2 := onA(diagnosis.Erase), onA(diagnosis.DropV2)
	unsaved.Unsaved, withV2.Server.DropsV2 = "the disk is full", true
	return []decision{
		{"an outdated export", distrust, exported(pki.Copy{OldCA: true, End: tomorrow}), diagnosis.ClientLockOut},
		{"a prepared client", prepared, exported(pki.Copy{OldCA: true, End: tomorrow}), ""},
		{"a new export", distrust, exported(pki.Copy{End: tomorrow}), ""},
		{"an export that has expired", distrust, exported(pki.Copy{OldCA: true, End: yesterday}), ""},

		{"a valid client", disconnect, connected(report.ClientCertificate{End: tomorrow}), ""},
		{"an expired client that is connected", disconnect, connected(report.ClientCertificate{End: yesterday}), diagnosis.ClientLockOut},
		{"an expired client that is locked out", disconnect, connected(report.ClientCertificate{End: yesterday, Refused: true}), ""},

		{"all voters", leave(diagnosis.Leavers{Voters: []string{"a", "b", "c"}}), given(), ""},
		{"one voter of three", leave(diagnosis.Leavers{Voters: []string{"a"}, Others: 2, Working: 2}), given(), ""},
		{"one voter beside a dead one", leave(diagnosis.Leavers{Voters: []string{"a"}, Others: 2, Working: 1}), given(), diagnosis.QuorumAtRisk},
		{"two voters of three", leave(diagnosis.Leavers{Voters: []string{"a", "b"}, Others: 1, Working: 1}), given(), diagnosis.QuorumAtRisk},
		{"no member list", leave(diagnosis.Leavers{Unknown: "no member answers"}), given(), diagnosis.EvidenceMissing},

		{"saved data", onA(diagnosis.Erase), given(), ""},
		{"data without a copy", unsaved, given(), diagnosis.OnlyCopy},
		{"a risk of the plan", diagnosis.Operation{Action: diagnosis.TakeRisk, Risk: diagnosis.Risk{Reason: diagnosis.BackupsDeleted}}, given(),
			diagnosis.BackupsDeleted},
		{"another server, without the v2 API", onA(diagnosis.DropV2), given(), ""},
		{"another server, with the v2 API", withV2, given(), diagnosis.DataInUse},
	}
}

func decisions() []decision {
	return slices.Concat(interruptions(), removals(), withdrawals(), harms())
}

func reasonOf(op diagnosis.Operation, o diagnosis.Evidence) diagnosis.Reason {
	if refusal, ok := errors.AsType[*diagnosis.Refusal](diagnosis.Allow(op, o)); ok {
		return refusal.Reason
	}
	return ""
}

func TestDecisionsBeforeHarmfulSteps(t *testing.T) {
	for _, c := range decisions() {
		if seen := c.seen; reasonOf(c.op, seen) != c.want {
			t.Errorf("%s: got %q (%v), want %q", c.name, reasonOf(c.op, seen), diagnosis.Allow(c.op, seen), c.want)
		}
	}
}

func TestADamagedLedgerIsNoEmptyOne(t *testing.T) {
	cluster, _, err := inventory.Load(filepath.Join(t.TempDir(), "muster.yaml"), strings.NewReader("cluster: prod\ncontrollers: [192.0.2.1]\n"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(workstation.Dir(cluster), 0o700); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]func(Reading[diagnosis.Remembered]) bool{
		"{":                              Reading[diagnosis.Remembered].Failed,
		`{"format": 1}`:                  Reading[diagnosis.Remembered].Absent,
		`{"format": 1, "members": [{}]}`: Reading[diagnosis.Remembered].Present,
	} {
		writeFile(t, workstation.LedgerPath(cluster), text)
		if got := Remembered(cluster); !want(got) {
			t.Errorf("%s: got %+v", text, got)
		}
	}
}

func TestARefusalKeepsTheFixOfAFailedReading(t *testing.T) {
	e := given(bare("b"))
	last(&e.Dependents).Servers = readingOf([]diagnosis.KubeServer(nil), hint.Add(errors.New("host key is not known"), "run muster trust"))
	if fix := hint.Of(diagnosis.Allow(onA(diagnosis.Remove), e)); !strings.HasPrefix(fix, "run muster trust") {
		t.Errorf("the hint is %q", fix)
	}
}
