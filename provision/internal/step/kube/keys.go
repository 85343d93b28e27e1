package kube

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/workstation/kubekeys"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// KeysStep is the name of the step that saves the keys of Kubernetes.
const KeysStep = "kubernetes keys"

// readKeys returns the files of the kube-apiservers that can be read, and an error for the others.
func (p Plane) readKeys(ctx context.Context) ([]kubekeys.Live, error) {
	machines := Machines(p.Run)
	if len(machines) == 0 { // a kube-apiserver often runs beside a member, although the inventory does not say so
		machines = slices.DeleteFunc(slices.Clone(p.Run.Hosts), func(h *engine.Host) bool { return h.Remote == nil })
	}
	found := make([][]kubekeys.Live, len(machines))
	err := p.Run.On(machines, func(h *engine.Host) (err error) {
		if err = Connect(ctx, p.Run, h); err == nil {
			found[slices.Index(machines, h)], err = p.Owner.Keys(ctx, h.Remote, h.Name)
		}
		return err
	})
	return slices.Concat(found...), err
}

// unsavedKeys only warns of what it cannot read: that must not keep a cluster from being repaired.
func (p Plane) unsavedKeys(
	ctx context.Context, step string, load func(*pki.Store, *inventory.Cluster) (*kubekeys.Saved, error),
) (saved *kubekeys.Saved, live []kubekeys.Live, missing []kubekeys.Version) {
	c := p.Run.Cluster
	saved, err := load(p.Owner.PKI, c)
	if err == nil {
		live, err = p.readKeys(ctx)
		// A machine that is left out, or whose kube-apiserver does not run, may have newer files.
		missing = saved.Plan(live, err == nil && len(live) >= len(c.APIServers()) && (len(c.APIServers()) > 0 || len(live) >= len(c.Hosts)))
	}
	if err != nil {
		p.Run.Report(engine.Warning, step, "", withHint("it is not known whether all control-plane keys are saved", err))
	}
	return saved, live, missing
}

// PlanKeys returns a change for each version of the keys that is not saved, and warns of each
// machine whose files will still differ from the current version.
func (p Plane) PlanKeys(ctx context.Context) (changes []plan.Change) {
	c := p.Run.Cluster
	if !kubekeys.Wanted(c) || p.Owner.IsCopy {
		return nil
	}
	saved, live, missing := p.unsavedKeys(ctx, "plan", kubekeys.LoadFingerprints)
	for _, v := range missing {
		details := []string{"a new version of the control-plane keys, from " + v.Machine + ": " + strings.Join(v.Changed, ", ")}
		for _, ca := range v.Files.Keyless() {
			details = append(details, "the key of "+ca+" is on no control-plane node, so keep it yourself")
		}
		changes = append(changes, plan.Change{
			Action: plan.Create, Kind: plan.File, Name: kubekeys.Folder(c), Details: details, Content: fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, v.Files))),
		})
	}
	for _, l := range live {
		if f, differ := collector.KeysOf(c, l.Machine, saved.Compare(l.Files)).Finding(); differ {
			p.Run.Report(engine.Warning, "plan", l.Machine, f.What+"; "+f.Remedy)
		}
	}
	return changes
}

// ErrKeysLocked is wrapped by SaveKeys without the passphrase.
// That must not keep a cluster from being repaired, so a run fails only at its end.
var ErrKeysLocked = errors.New("the control-plane keys were not saved, because they are encrypted like the CA key")

// SaveKeys makes the changes of PlanKeys.
func (p Plane) SaveKeys(ctx context.Context, changes []plan.Change) error {
	c := p.Run.Cluster
	if !slices.ContainsFunc(changes, func(change plan.Change) bool { return change.Host == "" && change.Name == kubekeys.Folder(c) }) {
		return nil
	}
	if err := p.Owner.PKI.UnlockKubernetesKeys(c.Name); err != nil {
		return fmt.Errorf("%w: %w", ErrKeysLocked, err)
	}
	saved, _, missing := p.unsavedKeys(ctx, KeysStep, kubekeys.Load)
	for _, v := range missing {
		if err := saved.Save(ctx, p.Owner.PKI, v); err != nil {
			return engine.Local(err)
		}
		p.Run.Changed(KeysStep, fmt.Sprintf("saved the control-plane keys from %s in %s; copy or commit the certificate directory",
			v.Machine, filepath.Join(c.PKI.Dir, kubekeys.Folder(c))))
	}
	return ctx.Err()
}

func withHint(text string, err error) string {
	return strings.TrimSuffix(fmt.Sprintf("%s: %v; %s", text, err, hint.Of(err)), "; ")
}

// MissingKeys returns a sentence for each kube-apiserver that cannot decrypt all values of a snapshot.
// If none runs, it asks the same of the saved keys.
func (p Plane) MissingKeys(ctx context.Context, snapshot string) (sentences []string) {
	needs, err := kubekeys.Missing(ctx, snapshot, nil)
	if err == nil && len(needs) > 0 {
		sentences, err = p.missingKeys(ctx, snapshot)
	}
	if err != nil {
		sentences = append(sentences, "it is not known whether Kubernetes can decrypt all values of the backup: "+err.Error())
	}
	return sentences
}

func (p Plane) missingKeys(ctx context.Context, snapshot string) (sentences []string, err error) {
	c := p.Run.Cluster
	unsaved, unloaded := kubekeys.Unsaved(ctx, p.Owner.PKI, c, snapshot)
	var live []kubekeys.Live
	if !p.Owner.IsCopy {
		live, err = p.readKeys(ctx)
	}
	if len(live) == 0 {
		if len(unsaved) > 0 {
			sentences = append(sentences, kubekeys.UnsavedText(c, unsaved)+"; make sure that the EncryptionConfiguration of each kube-apiserver has what is missing")
		}
		return sentences, unloaded
	}
	fix := "add what is missing to its EncryptionConfiguration, and restart it"
	if unloaded == nil && len(unsaved) == 0 {
		fix = "give it " + kubekeys.Exported + ", and restart it"
	}
	for _, l := range live {
		needs, failed := kubekeys.Missing(ctx, snapshot, l.Files[kubekeys.Encryption])
		if err = errors.Join(err, failed); len(needs) > 0 {
			fix := cmp.Or(kubekeys.Reorder(needs, "its EncryptionConfiguration"), kubekeys.Reorder(unsaved, kubekeys.Exported), fix)
			sentences = append(sentences, fmt.Sprintf("the backup needs %s, which the kube-apiserver on %s lacks; %s", kubekeys.List(needs), l.Machine, fix))
		}
	}
	return sentences, err
}
