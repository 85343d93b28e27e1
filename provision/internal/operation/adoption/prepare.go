package adoption

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/coreos/go-semver/semver"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdbinary"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/oldetcd"
)

// Takeover is what is about to happen, for the operator to agree to.
type Takeover struct {
	Cluster string `json:"cluster"`
	Server  string `json:"server"` // "etcd" or "musterd"
	InPlace bool   `json:"inPlace"`
	// Returns says that the cluster goes back to what ran it before.
	Returns bool `json:"returns,omitempty"`
	// Unit is what runs the new members.
	Unit string `json:"unit"`
	// Bytes is the size of the database, DataDir where the data will be.
	Bytes   int64          `json:"bytes"`
	DataDir string         `json:"dataDir"`
	Hosts   []TakeoverHost `json:"hosts"`
	// Kubeadm is the change of the ConfigMap kubeadm-config, if there is one.
	Kubeadm string `json:"kubeadm,omitempty"`
	// Warnings name the settings of the old members that the inventory does not keep, and what
	// the old installer must no longer do.
	Warnings []string `json:"warnings,omitempty"`
	// Dropped are the flags that the new members will not have, with the reason.
	Dropped map[string]string `json:"dropped,omitempty"`
	// NewCA says that each client needs new certificates.
	NewCA bool `json:"newCA,omitempty"`
	// PauseSeconds is roughly how long a move to musterd blocks writes.
	PauseSeconds float64 `json:"pauseSeconds,omitempty"`
}

// TakeoverHost is one host of a Takeover.
type TakeoverHost struct {
	Name      string `json:"name"`
	Installer string `json:"installer"`
	Version   string `json:"version,omitempty"`
	Leader    bool   `json:"leader,omitempty"`
	Source    string `json:"source"`
	DataDir   string `json:"dataDir"`
}

// Confirm shows what will happen, and goes on only if that is accepted.
func (a *Adoption) Confirm(ask func(context.Context, Takeover) (bool, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		if ask == nil || a.IsOver() {
			return nil
		}
		ok, err := ask(ctx, a.Describe())
		if err != nil {
			return engine.Local(err)
		}
		if !ok {
			return engine.ErrDeclined
		}
		return nil
	}
}

// ConfirmReturn is Confirm for giving a cluster back whose new members take
// writes. An interrupted adoption is undone without a question, and so goes on what
// was agreed to before.
func (a *Adoption) ConfirmReturn(ask func(context.Context, Takeover) (bool, error)) func(context.Context) error {
	return func(ctx context.Context) error {
		agreed := func(h *engine.Host) bool { return h.Facts.Adoption.Returning != "" }
		if ask == nil || a.InPlace() || !a.IsOver() || slices.ContainsFunc(a.Hosts, agreed) {
			return nil
		}
		t := a.Describe()
		t.Returns, t.Warnings, t.Dropped, t.NewCA = true, nil, nil, false
		if old := a.oldCluster().adoption(a.Hosts[0]); old.ClientURL != "" && !sharesCA(a.access.ca, a.Desired.Bundle.CA) {
			t.Warnings = []string{"each client needs its URL and its certificates from before the adoption again"}
		}
		ok, err := ask(ctx, t)
		if err != nil {
			return engine.Local(err)
		}
		if !ok {
			return engine.ErrDeclined
		}
		return nil
	}
}

// Describe says what would happen.
func (a *Adoption) Describe() Takeover {
	t := Takeover{Cluster: a.Cluster.Name, Server: install.ServerProgram, InPlace: a.InPlace(),
		Unit: a.Hosts[0].Unit().Title(), DataDir: a.Hosts[0].Want.Member.DataDir}
	if a.Hosts[0].Server.Binary != "" {
		t.Server = "etcd"
	}
	t.Kubeadm, t.Warnings, t.Dropped, t.NewCA = a.kubeadmChange, a.examination().changes(), a.examination().dropped(), a.examination().whyNewCA() != ""
	if a.oldCluster().adoption(a.Hosts[0]).Installer == string(oldetcd.Kubespray) {
		t.Warnings = append(t.Warnings,
			"kubespray installs and enables "+oldetcd.UnitName+" at each run; after the adoption "+oldetcd.KubesprayAdvice)
	}
	for _, h := range a.Hosts {
		for _, loss := range a.examination().losses(h) {
			t.Warnings = append(t.Warnings, h.Name+": "+loss)
		}
		v := a.Observer.Roster.Views[h.Name]
		t.Bytes = max(t.Bytes, v.DBSize)
		adoption := a.oldCluster().adoption(h)
		source := adoption.Unit
		if source == "" {
			source = adoption.Manifest
		}
		leads := v.Leader != 0 && v.Leader == v.MemberID
		t.Hosts = append(t.Hosts, TakeoverHost{Name: h.Name, Leader: leads, Installer: adoption.Installer, Version: v.Version, Source: source, DataDir: adoption.DataDir})
	}
	if t.Server == install.ServerProgram && !t.InPlace && !a.Undoes {
		t.PauseSeconds = a.oldCluster().pause(t.Bytes).Seconds()
	}
	return t
}

// CheckProgram makes sure that the server which is installed runs on the host,
// and where it is etcd, that it can use the data of the old one: etcd goes
// up by one minor version at a time, and not down.
func (a *Adoption) CheckProgram(ctx context.Context, h *engine.Host) error {
	result, err := h.Remote.Run(ctx, converge.AskVersion(h))
	if err != nil {
		return err
	}
	v, known := a.Observer.Roster.Views[h.Name]
	_, text, isEtcd := strings.Cut(result.Stdout, "etcd Version: ")
	if !isEtcd || !known || !a.oldCluster().inPlace(h) {
		return nil
	}
	fresh, err := semver.NewVersion(strings.Fields(text)[0])
	if err != nil {
		return fmt.Errorf("%s: read the version of %s: %w", h.Name, h.Server.Binary, err)
	}
	old, err := semver.NewVersion(v.Version)
	if err != nil {
		return fmt.Errorf("%s: read the version of the member: %w", h.Name, err)
	}
	if fresh.Major != old.Major || fresh.Minor < old.Minor || fresh.Minor > old.Minor+1 {
		return hint.Add(fmt.Errorf("%s: the members run etcd %s, but %s is version %s", h.Name, old, h.Server.Binary, fresh), "set server.binary to an etcd of the same minor version or the next one")
	}
	if err := etcdbinary.CheckUpgrade(*old, *fresh); err != nil {
		return fmt.Errorf("%s: %w", h.Name, err)
	}
	return nil
}

// Old is the etcd that was found on a host; nil for none.
func (a *Adoption) Old(host string) *Old { return a.olds[host] }
