package report

import (
	"crypto/rand"
	"fmt"
	"regexp"
)

// tokenSuffix ends the --initial-cluster-token of a cluster that muster has created. No token of an inventory has a plus sign.
var tokenSuffix = regexp.MustCompile(`\+[0-9a-f]{16}$`)

// NewTokenSuffix returns a random suffix for the token of a new cluster, which so gets an ID of its own.
func NewTokenSuffix() string {
	var random [8]byte
	_, _ = rand.Read(random[:]) // it never fails
	return fmt.Sprintf("+%x", random)
}

// SplitToken separates a token from its random suffix, which may be empty. The suffix only decides on the IDs of a new cluster.
// Data directories and backups have the token without it, because members that join, and manifests that kubeadm writes, lack it.
func SplitToken(full string) (token, suffix string) {
	suffix = tokenSuffix.FindString(full)
	return full[:len(full)-len(suffix)], suffix
}
