// Package apiserver brings the CA certificate and the client certificate of a kube-apiserver to
// the machines that run one, and verifies that the members can be reached from there.
package apiserver

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"muster/pki"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/baseline"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/preflight"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Want returns what a machine with a kube-apiserver should have.
func Want(a *engine.Host, bundle pki.Bundle) desired.Host {
	if a.CertificatesManagedElsewhere {
		return desired.Host{Name: a.Name}
	}
	return desired.ForAPIServer(a.Name, bundle)
}

// LookAll connects to the machines with a kube-apiserver and reads what they have. They
// are not locked: whoever has locked the controllers is the only one to deliver anything.
func LookAll(r *engine.Run) func(context.Context) error {
	return func(ctx context.Context) error {
		return r.On(r.APIServers, func(a *engine.Host) error { return Look(ctx, a) })
	}
}

// Look is LookAll for one of them.
func Look(ctx context.Context, a *engine.Host) (err error) {
	switch {
	case a.Remote != nil:
	case a.Controller() != nil && a.Controller().Remote != nil:
		a.Remote = a.Controller().Remote
	default:
		if err := engine.Connect(ctx, a); err != nil {
			return err
		}
	}
	if a.CertificatesManagedElsewhere {
		return nil
	}
	facts, err := actual.GatherFiles(ctx, a.Remote, a.Want)
	a.MarkRead(facts)
	return err
}

// Examine returns what prevents the delivery of the files.
func Examine(r *engine.Run, store *pki.Store) (*preflight.Error, error) {
	looked := slices.DeleteFunc(slices.Clone(r.APIServers), func(a *engine.Host) bool {
		return a.Remote == nil || a.CertificatesManagedElsewhere
	})
	alone := func(checks ...preflight.Check) preflight.Check {
		return func(e *preflight.Exam) error {
			if e.Controller() != nil { // the controller is examined itself
				return nil
			}
			return errors.Join(checks[0](e), checks[1](e))
		}
	}
	return preflight.Examiner{Run: r, Store: store}.Examine(looked, alone(preflight.Privilege, preflight.Clock), func(e *preflight.Exam) error {
		foreign, err := foreignFile(e.Host, store)
		if foreign != "" {
			e.Problem(foreignText(foreign), foreignHint)
		}
		return err
	})
}

// foreignFile returns a file of another CA, which is never replaced; empty for none.
func foreignFile(a *engine.Host, store *pki.Store) (string, error) {
	for _, name := range []string{desired.KubernetesCA, desired.KubernetesCert} {
		have, exists := a.Facts.Files[name]
		if !exists {
			continue
		}
		ours, err := store.Ours([]byte(have.Text))
		if err != nil {
			return "", err
		}
		if !ours {
			return name, nil
		}
	}
	return "", nil
}

const foreignHint = "remove the machine from kubernetes.apiservers, or move the file away if nothing uses it"

func foreignText(path string) string {
	return path + " is not from this cluster's CA, so a kube-apiserver on this machine uses another etcd"
}

// Plan returns the changes that deliver the files.
func Plan(a *engine.Host) []plan.Change {
	return planning.Host{Want: a.Want, Have: a.Facts}.CompareFiles()
}

// Deliver brings the files to the machines, where they differ.
func Deliver(r *engine.Run, store *pki.Store) func(context.Context) error {
	return func(ctx context.Context) error {
		return r.On(r.APIServers, func(a *engine.Host) error { return deliver(ctx, a, store) })
	}
}

func deliver(ctx context.Context, a *engine.Host, store *pki.Store) error {
	if a.CertificatesManagedElsewhere {
		return nil
	}
	if err := Look(ctx, a); err != nil {
		return err
	}
	foreign, err := foreignFile(a, store) // it can be new
	if err != nil {
		return engine.Local(err)
	}
	if foreign != "" {
		return fmt.Errorf("%s: %s", a.Name, foreignText(foreign))
	}
	if a.Planned == nil { // the operation has no plan
		a.Planned = Plan(a)
	}
	missing := func(c plan.Change) bool {
		return c.Task == plan.WriteFile && slices.ContainsFunc(a.Want.Files, func(f desired.File) bool { return f.Path == c.Name && len(f.Content) == 0 })
	}
	if slices.ContainsFunc(a.Planned, missing) {
		a.Warn(noClient)
		a.Planned = slices.DeleteFunc(a.Planned, missing)
	}
	if err := install.Directories(ctx, a); err != nil {
		return err
	}
	return install.Files(ctx, a)
}

// noClient is reported during a CA rotation after the CA key was lost: only the new CA can
// sign a certificate.
const noClient = "the workstation does not have the etcd client certificate of the kube-apiservers, so the installed one stays; the new CA will issue another one"

// Delivered returns the files of ours that a machine with a kube-apiserver has.
func Delivered(a *engine.Host, store *pki.Store) []string {
	if foreign, err := foreignFile(a, store); a.CertificatesManagedElsewhere || foreign != "" || err != nil {
		return nil
	}
	var paths []string
	for _, f := range a.Want.Files {
		if _, exists := a.Facts.Files[f.Path]; exists {
			paths = append(paths, f.Path)
		}
	}
	return paths
}

// Remove removes what was delivered. The directories belong to Kubernetes, except the one
// that has only the CA.
func Remove(r *engine.Run, store *pki.Store) func(context.Context) error {
	return func(ctx context.Context) error {
		return r.On(r.APIServers, func(a *engine.Host) error {
			paths := Delivered(a, store)
			if len(paths) == 0 {
				return nil
			}
			return a.ChangeByScript(ctx, fmt.Sprintf("removed the certificates for a kube-apiserver (%d files)", len(paths)), remote.Command{
				Label: "remove the delivered files", Script: `dir=$1; shift; rm -f -- "$@"; [ -n "$(ls -A "$dir")" ] || rmdir "$dir"`,
				Args: append([]string{path.Dir(desired.KubernetesCA), baseline.HostFile(r.Cluster.Name)}, paths...),
			})
		})
	}
}
