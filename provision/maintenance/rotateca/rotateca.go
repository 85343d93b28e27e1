// Package rotateca drives the rotation of a CA through its phases, for one cluster or for all that share the CA.
package rotateca

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision"
	"muster/provision/hint"
	"muster/provision/inventory"
)

// Check returns an error unless the clusters, at least one, are exactly those that share one CA.
func Check(clusters []*inventory.Cluster) error {
	first := clusters[0]
	all := append([]*inventory.Cluster{first}, first.Siblings()...)
	for _, sibling := range first.Siblings() {
		if !slices.Contains(clusters, sibling) {
			return hint.Add(
				fmt.Errorf("the clusters %s share one CA, which is replaced in all of them together", names(all, ", ")),
				"select all of them, or omit --cluster")
		}
	}
	if len(clusters) > len(all) {
		return hint.Add(
			fmt.Errorf("rotate-ca works on clusters that share one CA, but these do not: %s", names(clusters, ", ")),
			"choose the clusters of one CA, for example --cluster "+names(all, ","))
	}
	return nil
}

func names(clusters []*inventory.Cluster, separator string) string {
	all := make([]string, len(clusters))
	for i, c := range clusters {
		all[i] = c.Name
	}
	return strings.Join(all, separator)
}

// Until rotates the CA of the clusters up to the end of a phase, or without one to the end. It returns a report for each.
func Until(
	ctx context.Context, clusters []*inventory.Cluster, stop pki.Phase, options func(*inventory.Cluster) provision.Options,
) ([]*provision.CertificateReport, error) {
	if len(clusters) > 1 {
		return provision.RotateSharedCA(ctx, clusters, options, stop)
	}
	report, err := provision.RotateCA(ctx, clusters[0], options(clusters[0]), stop)
	return []*provision.CertificateReport{report}, err
}

// Step is a phase that has not begun.
type Step struct {
	Phase pki.Phase
	// After is the phase that must have ended before; empty for the first one.
	After pki.Phase
}

// Pending returns the phases that no run has begun, up to last, or without it all of them.
func Pending(ctx context.Context, cluster *inventory.Cluster, o provision.Options, last pki.Phase) ([]Step, error) {
	state, err := provision.Certificates(cluster, o).Rotation(ctx)
	if err != nil {
		return nil, err
	}
	return stepsAfter(state.Phase, last), nil
}

func stepsAfter(begun, last pki.Phase) (steps []Step) {
	isPending := begun == pki.Settled
	var before pki.Phase
	for _, phase := range []pki.Phase{pki.Trusting, pki.Issuing, pki.Dropping} {
		if isPending {
			steps = append(steps, Step{Phase: phase, After: before})
		}
		if phase == last {
			break
		}
		isPending = isPending || phase == begun
		before = phase
	}
	return steps
}

// WorkingAPIServers returns how many kube-apiservers work, or may. With only one, its restart pauses Kubernetes.
// If the number cannot be read, it assumes the worst.
func WorkingAPIServers(ctx context.Context, cluster *inventory.Cluster, o provision.Options) (working int) {
	o.Quick = true
	status, err := provision.GetStatus(ctx, cluster, o)
	if err != nil {
		return 1
	}
	for _, a := range status.APIServers {
		if a.Ready != "no" {
			working++
		}
	}
	return max(working, min(1, len(status.APIServers))) // one that is not ready can still serve
}
