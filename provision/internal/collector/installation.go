package collector

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"io/fs"
	"net"
	"path"
	"slices"
	"strings"

	"muster/kvserver/report"
	"muster/pki/pemfile"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
)

// installationOf compares the files, the account and the units of a verified host with the inventory, as
// a plan does. Contents are left to the settings and to certs check.
func installationOf(h *Host) (to diagnosis.Installation) {
	f, unit, account := h.Facts, h.unit(), h.Want.Account
	if f.Record.ClusterID == "" || h.Remote.Privilege().Problem != "" {
		return to
	}
	to.Owner, to.KubeletStopped = account.User+":"+account.Group, unit.IsPod() && !f.Kubelet
	to.Disabled = f.Unit.Loaded && !f.Unit.Enabled
	if !unit.IsPod() && (!f.HasUser || !f.HasGroup) {
		to.Obstacles = append(to.Obstacles, "the user or the group "+account.User+" does not exist")
	}
	if _, exists := f.Files[unit.Path]; exists && !unit.IsPod() && f.Unit.Running() && !f.Unit.Loaded {
		to.Obstacles = append(to.Obstacles, "systemd cannot load "+unit.Path)
	}
	want := h.Want
	want.Files = slices.Clone(want.Files)
	for i := range want.Files {
		want.Files[i].Kept = true
	}
	sameRelease := f.Record.Release == report.Release() // another one installs other files
	for _, c := range (planning.Host{Want: want, Have: f}).CompareFiles() {
		have, exists := f.Files[c.Name]
		used := c.Name == unit.Path || strings.Contains(f.Files[unit.Path].Text, c.Name)
		switch {
		case c.Name == want.Member.DataDir && !exists: // the rules on the data report that
		case !exists && used:
			to.Obstacles = append(to.Obstacles, c.Name+" is missing")
		case used && c.Name != unit.Path && !unit.IsPod() && !mayUse(account, have, c.Name == want.Member.DataDir):
			to.Suspicions = append(to.Suspicions, fmt.Sprintf("the user %s has no access to %s", account.User, c.Name))
		case !sameRelease:
		case !exists:
			to.Differences = append(to.Differences, c.Name+" is missing")
		default:
			to.Differences = append(to.Differences, c.Name+" needs "+strings.Join(c.Details, ", "))
		}
	}
	for _, name := range unit.RestartOn {
		if have, exists := f.Files[name]; exists && isDamaged(name, have) {
			to.Suspicions = append(to.Suspicions, name+" is empty or damaged")
		}
		ca := path.Join(path.Dir(name), "ca.crt")
		if slices.Contains([]string{"server.crt", "peer.crt"}, path.Base(name)) && isOfAnotherCA(f.Files[name].Text, f.Files[ca].Text) { // musterd would start, and stay alone
			to.Obstacles = append(to.Obstacles, name+" is not from a CA in "+ca)
		}
	}
	to.Obstacles = append(to.Obstacles, certificatesOfOthers(h)...)
	switch {
	case f.Unit.NeedsReload && unit.IsPod():
		to.Differences = append(to.Differences, "the kubelet does not run the manifest that muster installed: "+unit.Manifest+" was changed")
	case f.Unit.NeedsReload:
		to.Differences = append(to.Differences, unit.Path+" has changed, but systemd has not reloaded it")
	case f.RestartPending:
		to.Differences = append(to.Differences, "the member still runs with the previous binary or configuration")
	}
	timerStopped := want.Backup != nil && (!f.Timer.Active || !f.Timer.Enabled)
	if timerStopped || sameRelease && planning.BackupStale(want.Paths, want.Backup, f) {
		to.Differences = append(to.Differences, "the backup timer does not match the inventory, or is not running")
	}
	return to
}

// certificatesOfOthers describes the certificates that lack the address of a member which has not moved.
func certificatesOfOthers(h *Host) (texts []string) {
	want := h.Want.Member
	installed := planning.Addresses(h.Facts.Files[h.unit().Path].Text, want)
	if installed.PeerURL != want.PeerURL || installed.ClientURL != want.ClientURL {
		return nil
	}
	urls := map[string]string{"server.crt": want.ClientURL, "peer.crt": want.PeerURL}
	for _, file := range h.Want.Files {
		name, _, err := net.SplitHostPort(path.Base(urls[path.Base(file.Path)]))
		cert := pemfile.Leaf([]byte(h.Facts.Files[file.Path].Text))
		if err == nil && cert != nil && cert.VerifyHostname(name) != nil {
			texts = append(texts, fmt.Sprintf("%s is the certificate of %s, and not valid for %s", file.Path, oneLine(cert.Subject.CommonName), name))
		}
	}
	return texts
}

// mayUse reports whether an account can read a file, enter a directory, or write to its data directory.
func mayUse(account desired.Account, f actual.FileFact, writes bool) bool {
	need, mode := fs.FileMode(0o4), f.Mode
	switch {
	case writes:
		need = 0o7
	case f.Type == "directory":
		need = 0o1
	}
	switch {
	case f.Owner == account.User:
		mode >>= 6
	case f.Group == account.Group:
		mode >>= 3
	}
	return mode&need == need
}

// isDamaged knows of a key only its checksum.
func isDamaged(name string, f actual.FileFact) bool {
	empty := sha256.Sum256(nil)
	return f.SHA256 == hex.EncodeToString(empty[:]) || path.Ext(name) == ".crt" && f.Text != "" && pemfile.Leaf([]byte(f.Text)) == nil
}

// isOfAnotherCA is false for texts without certificates.
func isOfAnotherCA(chain, bundle string) bool {
	certs, cas := pemfile.Certificates([]byte(chain)), pemfile.Certificates([]byte(bundle))
	for _, cert := range certs {
		if slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return cert.CheckSignatureFrom(ca) == nil }) {
			return false
		}
	}
	return len(certs) > 0 && len(cas) > 0
}
