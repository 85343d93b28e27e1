package report

import (
	"cmp"
	"slices"
	"time"
)

// ClientCertificate is a certificate that a client has presented to a member.
type ClientCertificate struct {
	// Name is the common name, or else the organizational unit.
	Name string `json:"name"`
	// Address is the IP address of the client, or OwnMachine.
	Address string    `json:"address"`
	Begin   time.Time `json:"begin"`
	End     time.Time `json:"end"`
	// Seen is when the client last had a connection.
	Seen time.Time `json:"seen"`
	// Refused reports that the member has refused its last connection, because the certificate has expired.
	Refused bool `json:"refused,omitempty"`
}

// UnparsableCertificate is a handshake that a member has refused, because it cannot parse the client's certificate.
// Nothing of that client is verified, and its name is unknown: crypto/tls does not hand out such a certificate.
type UnparsableCertificate struct {
	// Address is the IP address of the client, or OwnMachine.
	Address string `json:"address"`
	// Reason is the error of the parser: short, and printable ASCII.
	Reason string `json:"reason"`
	// Seen is the time of the last attempt.
	Seen time.Time `json:"seen"`
}

// UnparsableKept is how long a member reports such a handshake. A client of etcd tries again within two minutes.
const UnparsableKept = 10 * time.Minute

// OwnMachine is the address of a client that runs beside the member.
const OwnMachine = "localhost"

// moveTime is how long a client must be away while its name is in use, until it counts as having moved to
// another address or member. The rule muster:client_certificate_expiry of the alerts has the same time.
const moveTime = 2 * time.Minute

// EarliestCertificates returns the certificate that ends first for each name, in the order of their ends.
func EarliestCertificates(all []ClientCertificate) (earliest []ClientCertificate) {
	latest := map[string]time.Time{}
	for _, c := range all {
		if c.Seen.After(latest[c.Name]) {
			latest[c.Name] = c.Seen
		}
	}
	byEnd := func(a, b ClientCertificate) int {
		return cmp.Or(a.End.Compare(b.End), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Address, b.Address))
	}
	listed := map[string]bool{}
	for _, c := range slices.SortedFunc(slices.Values(all), byEnd) {
		if !listed[c.Name] && latest[c.Name].Sub(c.Seen) < moveTime {
			earliest, listed[c.Name] = append(earliest, c), true
		}
	}
	return earliest
}
