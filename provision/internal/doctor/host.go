package doctor

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/observed"
	"muster/provision/plan"
	"muster/provision/remote"
)

// expirySoon is when a certificate is worth a word, before it ends.
const expirySoon = 30 * 24 * time.Hour

// examine looks at the facts of each host.
func (d *doctor) examine(ctx context.Context) error {
	found, err := d.run.ExamineSetup(d.run.Only(func(h *engine.Host) bool { return h.Remote != nil }))
	if err != nil {
		return err
	}
	for _, p := range found.Problems {
		at := slices.IndexFunc(d.run.Hosts, func(h *engine.Host) bool { return h.Name == p.Host })
		if at < 0 || d.looked(at) { // with a kube-apiserver alone, or a controller
			d.find(diagnosis.HostUnfit, p.Host, p.Text, p.Hint)
		}
	}
	for i, h := range d.run.Hosts {
		if !d.looked(i) || h.Remote.Privilege().Problem != "" {
			continue
		}
		d.programs(ctx, h)
		d.installed(h)
		d.scheduledSnapshots(ctx, h)
		d.certificates(h, time.Now())
		by, err := h.Holder(ctx)
		switch {
		case errors.Is(err, remote.ErrConnectionLost):
			d.findError(diagnosis.HostUnreachable, h.Name, "", err)
		case err == nil && by != "":
			d.find(diagnosis.HostLocked, h.Name, "another muster command is running on this host: "+by, "wait until it ends; the lock is released when its SSH connection closes")
		}
	}
	return nil
}

// programs finds what keeps the programs from running on a host. They are loaded only for a host
// with such a restriction, because that may mean compiling them.
func (d *doctor) programs(ctx context.Context, h *engine.Host) {
	if r := h.Facts.Restrictions; !r.Programs.ReadOnly && !r.Programs.NoExec && !r.Fapolicyd.Enforces {
		return
	}
	found, err := d.run.ExaminePrograms(ctx, []*engine.Host{h})
	if err != nil {
		d.findError(diagnosis.NotChecked, h.Name, "cannot check whether the programs can run: ", err)
		return
	}
	for _, p := range found.Problems {
		d.find(diagnosis.HostUnfit, p.Host, p.Text, p.Hint)
	}
}

// installed finds a host on which an installation has stopped half-way, or of
// which somebody has removed a part.
func (d *doctor) installed(h *engine.Host) {
	const apply = "run muster apply to correct it"
	f, unit := h.Facts, h.Want.Units[0]
	var missing []string
	count := 0
	for _, want := range slices.Concat(programPaths(h), filePaths(h)) {
		count++
		if _, exists := f.Files[want]; !exists {
			missing = append(missing, want)
		}
	}
	some := len(missing) < count
	switch {
	case f.Unit.Loaded && len(missing) > 0:
		d.find(diagnosis.InstallationDiffers, h.Name, fmt.Sprintf("%s is installed, but files are missing: %s", unit.Title(), strings.Join(missing, ", ")), apply)
	case some && !f.Unit.Loaded && f.Files[unit.Path].SHA256 != "":
		d.find(diagnosis.InstallationDiffers, h.Name, fmt.Sprintf("systemd has not loaded %s", unit.Path), apply)
	case some && len(missing) > 0:
		d.find(diagnosis.InstallationDiffers, h.Name, fmt.Sprintf("the installation is incomplete: %d of %d files are missing, such as %s", len(missing), count, missing[0]), apply)
	case !some && f.Data == observed.DataFilled && f.Record != (observed.Record{}):
		d.find(diagnosis.InstallationDiffers, h.Name, fmt.Sprintf("there is data of cluster %s in %s, but no server is installed", f.Record.Cluster, h.Want.Member.DataDir), "run muster apply to start the member again, or muster reset --data to delete the data")
	}
	switch {
	case !f.Unit.Loaded:
		return
	case !f.Unit.Enabled:
		d.find(diagnosis.InstallationDiffers, h.Name, unit.Name+" does not start at boot", apply)
	}
	if f.Unit.Active == "active" && f.Unit.Restarts > 0 && !unit.IsPod() { // the kubelet's count goes on for ever
		d.find(diagnosis.MemberRestarted, h.Name, fmt.Sprintf("the member exited, and systemd has restarted it %d times", f.Unit.Restarts), "run muster logs "+h.Name+" --since 1d to see why it exited")
	}
	if f.RestartPending && !f.Unit.NeedsReload {
		d.find(diagnosis.InstallationDiffers, h.Name, "the member still runs with the previous program or configuration", "run muster apply to restart it")
	}
	if plan.BackupStale(h.Want.Paths, h.Want.Backup, f) {
		d.find(diagnosis.InstallationDiffers, h.Name, "the backup timer does not match the inventory, or is not running", apply)
	}
	switch {
	case f.Unit.NeedsReload && unit.IsPod():
		d.find(diagnosis.InstallationDiffers, h.Name, fmt.Sprintf("the kubelet does not run the manifest that muster installed: %s was changed", unit.Manifest), "run muster plan to see the difference; "+apply)
	case f.Unit.NeedsReload:
		d.find(diagnosis.InstallationDiffers, h.Name, fmt.Sprintf("%s has changed, but systemd has not reloaded it", unit.Path), apply)
	}
}

func programPaths(h *engine.Host) []string {
	var paths []string
	for _, b := range h.Want.Binaries {
		paths = append(paths, b.Path)
	}
	return paths
}

func filePaths(h *engine.Host) []string {
	var paths []string
	for _, f := range h.Want.Files {
		paths = append(paths, f.Path)
	}
	return paths
}

// certificates looks at those on the host: whether they hold now and for a while,
// whether the host's own CA has signed them, and whether they name the host.
func (d *doctor) certificates(h *engine.Host, now time.Time) {
	const renew = "run muster certs renew"
	var roots *x509.CertPool
	for _, file := range h.Want.Files {
		text := h.Facts.Files[file.Path].Text
		if path.Base(file.Path) == "ca.crt" && text != "" {
			roots = x509.NewCertPool()
			roots.AppendCertsFromPEM([]byte(text))
		}
	}
	for _, file := range h.Want.Files {
		text, known := h.Facts.Files[file.Path]
		if path.Ext(file.Path) != ".crt" || !known {
			continue
		}
		cert, err := parseCertificate(text.Text)
		if err != nil {
			d.find(diagnosis.CertificateWrong, h.Name, file.Path+" "+err.Error(), renew)
			continue
		}
		day := cert.NotAfter.Format(time.DateOnly)
		switch {
		case now.After(cert.NotAfter) && len(d.run.Findings.With(diagnosis.CertificatesExpired)) > 0:
		case now.After(cert.NotAfter):
			d.find(diagnosis.CertificateWrong, h.Name, fmt.Sprintf("%s expired on %s", file.Path, day), renew)
		case now.Add(expirySoon).After(cert.NotAfter):
			d.find(diagnosis.CertificateWrong, h.Name, fmt.Sprintf("%s expires on %s", file.Path, day), renew)
		case now.Before(cert.NotBefore):
			d.find(diagnosis.CertificateWrong, h.Name, fmt.Sprintf("%s is not valid before %s", file.Path, cert.NotBefore.Format(time.RFC3339)), "compare the clocks of the workstation and the host")
		}
		if cert.IsCA {
			continue
		}
		if roots != nil {
			options := x509.VerifyOptions{Roots: roots, CurrentTime: middle(cert), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
			if _, err := cert.Verify(options); err != nil {
				d.find(diagnosis.CertificateWrong, h.Name, fmt.Sprintf("%s was not signed by the CA on the host (issuer %q)", file.Path, cert.Issuer.CommonName), renew)
			}
		}
		if base := path.Base(file.Path); base == "server.crt" || base == "peer.crt" {
			if err := cert.VerifyHostname(h.InternalAddress); err != nil {
				d.find(diagnosis.CertificateWrong, h.Name, fmt.Sprintf("%s does not contain %s, the address that the other members use for this host", file.Path, h.InternalAddress), renew)
			}
		}
	}
}

// middle is a time at which the certificate was or will be valid: whether it is
// now is another question.
func middle(cert *x509.Certificate) time.Time {
	return cert.NotBefore.Add(cert.NotAfter.Sub(cert.NotBefore) / 2)
}

func parseCertificate(text string) (*x509.Certificate, error) {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return nil, errors.New("is not a PEM certificate")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("is not a certificate: %w", err)
	}
	return cert, nil
}
