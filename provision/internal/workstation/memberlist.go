package workstation

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"muster/pki"
	"muster/pki/pemfile"
	"muster/provision/base/durable"
	"muster/provision/hint"
	"muster/provision/inventory"
)

// memberList is the part of the state file that every checkout needs. It is in the certificate directory,
// which teams commit, and changes only when the cluster's ID or its members do.
type memberList struct {
	Format int `json:"format"`
	// The fields are those of Ledger.
	ClusterID string    `json:"clusterID,omitempty"`
	Members   []Member  `json:"members,omitempty"`
	Since     time.Time `json:"since,omitzero"`
	Deleted   time.Time `json:"deleted,omitzero"`
	Replaced  []string  `json:"replaced,omitempty"`
	Former    []string  `json:"former,omitempty"`
}

const memberListFormat = 1

// MemberListPath returns the file with the ID and the members of a cluster.
func MemberListPath(cluster *inventory.Cluster) string {
	return filepath.Join(cluster.PKI.Dir, pki.MembersDir, cluster.Name+".json")
}

// readMemberList returns the zero list if there is no file.
func readMemberList(cluster *inventory.Cluster) (list memberList, err error) {
	path := MemberListPath(cluster)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return memberList{}, nil
	}
	if err != nil {
		return memberList{}, hint.Add(fmt.Errorf("read the member list: %w", err), "make the file readable")
	}
	err = json.Unmarshal(text, &list)
	switch {
	case list.Format > memberListFormat:
		cause := fmt.Errorf("%s has format %d, but this muster version reads format %d", path, list.Format, memberListFormat)
		return memberList{}, hint.Add(cause, "use the muster version that wrote it")
	case err != nil || list.Format != memberListFormat: // for example with the markers of a merge conflict
		return memberList{}, hint.Add(fmt.Errorf("read %s: %w", path, errDamaged),
			"restore the file from version control; if the cluster is healthy, muster apply writes it again")
	}
	return list, nil
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// use gives a state file what the checkout knows. For the same cluster the checkout decides on the members,
// so that an older commit is seen as outdated even beside a cached state file.
func (e *Ledger) use(list memberList) {
	listed, seen := latest(list.Since, list.Deleted), latest(e.Since, e.Deleted)
	switch {
	case list.Format == 0:
		return
	case list.ClusterID != e.ClusterID && listed.Before(seen.Truncate(time.Second)): // the checkout lacks a later restore or reset
		return
	case list.ClusterID != e.ClusterID:
		e.End()
		e.ClusterID, e.Since, e.Seen, e.Deleted = list.ClusterID, list.Since, list.Since, list.Deleted
	}
	e.Replaced, e.Former = union(e.Replaced, list.Replaced), union(e.Former, list.Former)
	e.SetMembers(list.Members)
}

// UpdateMembers is Update for a change of the cluster's ID or members, which every checkout must learn of.
func UpdateMembers(cluster *inventory.Cluster, change func(*Ledger)) error {
	if IsSeparate(cluster) { // a copy can share the certificate directory of its original
		return Update(cluster, change)
	}
	var changed *Ledger
	err := Update(cluster, func(e *Ledger) {
		change(e)
		changed = e
	})
	if changed == nil {
		return err
	}
	return errors.Join(err, writeMemberList(cluster, *changed))
}

func writeMemberList(cluster *inventory.Cluster, e Ledger) error {
	if _, err := os.Stat(cluster.PKI.Dir); errors.Is(err, fs.ErrNotExist) { // certs recover needs to find it missing
		return nil
	}
	before, _ := readMemberList(cluster) // a damaged one is replaced, and Update has refused one of a newer format
	list := memberList{
		Format: memberListFormat, ClusterID: e.ClusterID, Members: e.Members, Since: e.Since, Deleted: e.Deleted,
		Replaced: slices.DeleteFunc(slices.Clone(e.Replaced), func(id string) bool { return id == e.ClusterID }), Former: e.Former,
	}
	if before.Format != 0 && before.ClusterID == list.ClusterID && slices.Equal(before.Members, list.Members) {
		return nil // the other fields differ between workstations, which must not cause a commit
	}
	text, err := json.MarshalIndent(list, "", "  ")
	if err != nil {
		return err
	}
	if err := pki.MakeMembersDir(cluster.PKI.Dir); err != nil {
		return err
	}
	return durable.WriteFile(MemberListPath(cluster), 0o644, func(w io.Writer) error {
		_, err := w.Write(append(text, '\n'))
		return err
	})
}

// Listed reports whether the member list of the checkout has a member, or has had it. Both are false if it cannot be read.
func Listed(cluster *inventory.Cluster, clientURL string) (listed, former bool) {
	list, _ := readMemberList(cluster) // ReadLedger reports the error
	listed = slices.ContainsFunc(list.Members, func(m Member) bool { return m.ClientURL == clientURL })
	return listed, slices.Contains(list.Former, clientURL)
}

// HasCertificate reports whether the certificate directory has the server certificate of a member at an address.
func HasCertificate(cluster *inventory.Cluster, name, address string) bool {
	text, _ := os.ReadFile(filepath.Join(cluster.PKI.Dir, "hosts", name, "server.crt")) // an unreadable one proves nothing
	cert := pemfile.Leaf(text)
	return cert != nil && cert.VerifyHostname(address) == nil
}

// UnlistedCertificates returns the members whose certificates are in a directory that a release before 0.12.0 has
// left without a member list. They are its only sign that the cluster has existed.
func UnlistedCertificates(cluster *inventory.Cluster) (names []string) {
	if _, err := os.Stat(filepath.Join(cluster.PKI.Dir, pki.MembersDir)); err == nil {
		return nil
	}
	files, _ := fs.Glob(os.DirFS(cluster.PKI.Dir), "hosts/*/peer.crt") // the pattern is valid
	for _, file := range files {
		name := filepath.Base(filepath.Dir(file))
		ofSibling := slices.ContainsFunc(cluster.Siblings(), func(other *inventory.Cluster) bool {
			return slices.ContainsFunc(other.Hosts, func(h inventory.Host) bool { return h.Name == name })
		})
		if !ofSibling {
			names = append(names, name)
		}
	}
	return names
}
