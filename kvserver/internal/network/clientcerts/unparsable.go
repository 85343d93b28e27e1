package clientcerts

import (
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
)

// parseFailure begins the error of crypto/tls, which has no type and does not contain the certificate.
const parseFailure = "tls: failed to parse client certificate: "

// Anybody can cause such an error, and choose parts of its text. So these clients have a small list of their own,
// from which they push out no client that has proved who it is.
const mostUnparsable, longestReason = 10, 120

func (c *Clients) sawUnparsable(address, reason string, now time.Time) {
	reason = strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return -1
		}
		return r
	}, strings.TrimPrefix(reason, "x509: "))
	// The clone frees the rest of a long text.
	latest := report.UnparsableCertificate{Address: address, Reason: strings.Clone(reason[:min(len(reason), longestReason)]), Seen: now}
	c.mu.Lock()
	defer c.mu.Unlock()
	others := slices.DeleteFunc(c.unparsable, func(u report.UnparsableCertificate) bool { return u.Address == address })
	c.unparsable = slices.Insert(others[:min(len(others), mostUnparsable-1)], 0, latest)
}

// Unparsable returns the clients that have lately sent a certificate which cannot be parsed, the latest first.
func (c *Clients) Unparsable(now time.Time) []report.UnparsableCertificate {
	c.mu.Lock()
	defer c.mu.Unlock()
	hasGone := func(u report.UnparsableCertificate) bool { return now.Sub(u.Seen) > report.UnparsableKept }
	return slices.DeleteFunc(slices.Clone(c.unparsable), hasGone)
}
