package converge

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"path"
	"slices"
	"strings"

	"muster/pki/pemfile"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/install"
	"muster/provision/plan"
)

// While the members move to another network, each has peers on both networks, and the kernel sends
// from the address of the peer's network. etcd refuses a source that the certificate lacks. So
// all members get a peer certificate for both addresses before the first one moves, and lose the
// former address after the last one. Both servers read these files again without a restart.

// interim is the peer certificate that a host has until all members have moved.
type interim struct {
	// former are its names beyond those of the certificate on the workstation.
	former []string
	// text is nil until it is signed, and if there are no such names.
	text []byte
}

// peerPair returns the certificate and the key with which the member of a host should connect to its peers.
func peerPair(h *engine.Host) (cert, key *desired.File) {
	named := func(name string) *desired.File {
		return &h.Want.Files[slices.IndexFunc(h.Want.Files, func(f desired.File) bool { return path.Base(f.Path) == name })]
	}
	return named("peer.crt"), named("peer.key")
}

// installedPeerURL is the one in the unit of a host.
func installedPeerURL(h *engine.Host) string {
	return planning.Addresses(h.Facts.Files[h.Unit().Path].Text, h.Want.Member).PeerURL
}

// planInterim returns the changes of a host before the first member moves and after the last one. The
// comparison then leaves the files of these changes alone.
func (s *Certificates) planInterim(h *engine.Host) (before, after []plan.Change) {
	cert, key := peerPair(h)
	installed := h.Facts.Files[cert.Path].Text
	if h.Role.New() || !hasBegun(h) || cert.Kept || installed == "" || installed == string(cert.Content) {
		return nil, nil
	}
	change := func(task plan.Task, kind plan.Kind, f *desired.File, details ...string) plan.Change {
		f.Kept = true
		return plan.Change{Host: h.Name, Task: task, Action: plan.Update, Kind: kind, Name: f.Path, Details: details}
	}
	former, usable := s.desired.Bundle.FormerNames(s.desired.certificateSpec(), h.Name, []byte(installed))
	if len(former) > 0 && hasInterim(h) {
		cert.Kept = true
	} else {
		if len(s.Only(func(h *engine.Host) bool {
			return !h.Role.New() && hasBegun(h) && installedPeerURL(h) != h.Want.Member.PeerURL
		})) == 0 {
			return nil, nil
		}
		if canSign, err := s.pki.HasKey(); s.Cluster.PKI.External || err == nil && !canSign {
			former, usable = nil, hasBothAddresses(h)
		}
		if !usable {
			return nil, nil
		}
		s.interims[h.Name] = interim{former: former}
		before = []plan.Change{
			change(plan.WriteBeforeMove, plan.Certificate, cert, "for the former and the new address, before the first member moves"),
			change(plan.WriteBeforeMove, plan.File, key),
		}
	}
	if len(former) > 0 && len(s.Absent) == 0 { // a host that is left out may still be on the former network
		after = []plan.Change{change(plan.WriteAfterMove, plan.Certificate, cert, "without "+strings.Join(former, " ")+", after all members have moved")}
	}
	return before, after
}

// hasInterim reports whether a host already has the wanted peer key, and a certificate for that key with the wanted expiry.
func hasInterim(h *engine.Host) bool {
	cert, key := peerPair(h)
	have, want, sum := pemfile.Leaf([]byte(h.Facts.Files[cert.Path].Text)), pemfile.Leaf(cert.Content), sha256.Sum256(key.Content)
	return have != nil && want != nil && bytes.Equal(have.RawSubjectPublicKeyInfo, want.RawSubjectPublicKeyInfo) &&
		have.NotAfter.Equal(want.NotAfter) && h.Facts.Files[key.Path].SHA256 == hex.EncodeToString(sum[:])
}

// hasBothAddresses reports whether the peer certificate on the workstation can replace that of a member that has yet to move.
func hasBothAddresses(h *engine.Host) bool {
	cert, _ := peerPair(h)
	have, want := pemfile.Leaf([]byte(h.Facts.Files[cert.Path].Text)), pemfile.Leaf(cert.Content)
	at, err := url.Parse(installedPeerURL(h))
	return err == nil && have != nil && want != nil && want.VerifyHostname(at.Hostname()) == nil &&
		bytes.Equal(have.RawIssuer, want.RawIssuer) && bytes.Equal(have.AuthorityKeyId, want.AuthorityKeyId)
}

// signInterims creates the interim certificates of the plan.
func (s *Certificates) signInterims(ctx context.Context) error {
	for _, h := range s.Hosts {
		planned := s.interims[h.Name]
		if len(planned.former) == 0 {
			continue
		}
		var err error
		if planned.text, err = s.pki.Interim(ctx, s.desired.certificateSpec(), h.Name, planned.former); err != nil {
			return err
		}
		s.interims[h.Name] = planned
	}
	return nil
}

// writePeerFiles makes the changes of planInterim that have a task.
func (s *Certificates) writePeerFiles(ctx context.Context, h *engine.Host, task plan.Task) error {
	var files []desired.File
	for _, c := range h.Take(task) {
		cert, key := peerPair(h)
		f := *key
		if c.Name == cert.Path {
			f = *cert
			if text := s.interims[h.Name].text; text != nil && task == plan.WriteBeforeMove {
				f.Content = text
			}
		}
		files = append(files, f)
	}
	return install.Write(ctx, h, files)
}
