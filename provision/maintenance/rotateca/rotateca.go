// Package certificates has the work of muster certs and muster monitoring that is done on the
// workstation: the files of clients, and the clusters that replace a CA together.
package certificates

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/usage"
	"muster/pki"
	"muster/provision"
	"muster/provision/inventory"
)

// CheckSharedCA returns an error unless the clusters are exactly those that share
// one CA.
func CheckSharedCA(clusters []*inventory.Cluster) error {
	first := clusters[0]
	all := append([]*inventory.Cluster{first}, first.Siblings()...)
	for _, sibling := range first.Siblings() {
		if !slices.Contains(clusters, sibling) {
			return usage.Error(
				fmt.Errorf("the clusters %s share one CA, which is replaced in all of them together", strings.Join(inventories.Names(all), ", ")),
				"select all of them, or omit --cluster")
		}
	}
	if len(clusters) > len(all) {
		return usage.Error(
			fmt.Errorf("rotate-ca works on clusters that share one CA, but these do not: %s", strings.Join(inventories.Names(clusters), ", ")),
			"choose the clusters of one CA, for example --cluster "+strings.Join(inventories.Names(all), ","))
	}
	return nil
}

// RotateUntil replaces the CA of the clusters up to the end of a phase, and returns a report for each.
func RotateUntil(ctx context.Context, clusters []*inventory.Cluster, stop pki.Phase, options func(*inventory.Cluster) provision.Options) ([]*provision.CertificateReport, error) {
	if len(clusters) > 1 {
		return provision.RotateSharedCA(ctx, clusters, options, stop)
	}
	report, err := provision.RotateCA(ctx, clusters[0], options(clusters[0]), stop)
	return []*provision.CertificateReport{report}, err
}
