package doctor

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/pki"
	"muster/provision/base/reading"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/operation/rotation"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory"
)

// The places where a certificate is found. They appear in JSON output: do not
// rename.
const (
	PlaceWorkstation = "workstation"
	PlaceHost        = "host"
	PlaceServed      = "served"
)

// FoundCertificate is one certificate in one place.
type FoundCertificate struct {
	pki.Certificate
	Place string `json:"place"`
	// On is the host where it was found; empty for the workstation.
	On string `json:"on,omitempty"`
	// Endpoint is the URL it was served on.
	Endpoint string `json:"endpoint,omitempty"`
	// DaysLeft are whole days, negative when it has expired.
	DaysLeft int `json:"daysLeft"`
}

// CertificateCheck has the fields of provision.CertificateCheck.
type CertificateCheck struct {
	CAKey        string
	Certificates []FoundCertificate
	// Findings belong to no certificate.
	Findings diagnosis.Findings
	OK       bool
}

// CheckCertificates checks all certificates. unreachable says, in the order of the hosts, why one is not connected.
func CheckCertificates(ctx context.Context, r *converge.State, in *pki.Inspection, unreachable []error) (*CertificateCheck, error) {
	cluster := r.Cluster
	c := &CertificateCheck{CAKey: in.CAKey}
	if cluster.PKI.External {
		c.CAKey = "external"
	}
	for _, one := range in.Certificates {
		c.Certificates = append(c.Certificates, FoundCertificate{Certificate: one, Place: PlaceWorkstation})
	}
	want, err := desired.For(cluster, withAllHosts(in.Bundle, cluster), desired.Known{})
	if err != nil {
		return nil, err
	}
	found := make([]hostCertificates, len(r.Hosts)+len(r.APIServers))
	var wg sync.WaitGroup
	for i, h := range r.Hosts {
		h.Want = want[i]
		wg.Go(func() { found[i].read(ctx, h, unreachable[i]) })
	}
	for i, a := range r.APIServers {
		a.Want = apiserver.Want(a, in.Bundle)
		wg.Go(func() { found[len(r.Hosts)+i].readAPIServer(ctx, a) })
	}
	wg.Wait()
	dir := diagnosis.CertificateDir{CanSign: c.CAKey != "missing"}
	if err := preflight.Outdated(r.Run, r.PKI); errors.Is(err, pki.ErrOutdated) {
		dir.Outdated, dir.OutdatedHint = err.Error(), hint.Of(err)
	}
	seen := diagnosis.Evidence{Certificates: reading.Value(dir), Setup: diagnosis.Setup{
		PKIDir: cluster.PKI.Dir, ExternalCA: cluster.PKI.External,
		KeyElsewhere: cluster.Ignores(string(diagnosis.CAKeyMissing)), Exposure: pki.Exposure{Phase: in.Phase},
	}}
	c.Findings = diagnosis.OfCertificateDirectory(seen)
	for i, h := range slices.Concat(r.Hosts, r.APIServers) {
		if len(found[i].problems) > 0 {
			continue
		}
		if installed := found[i].installed(h, in, dir); i < len(r.Hosts) {
			wg.Go(func() { found[i].served(ctx, h, in, installed) })
		}
	}
	wg.Wait()
	for _, f := range found {
		c.Certificates = append(c.Certificates, f.certificates...)
		c.Findings = append(c.Findings, f.problems...)
	}
	c.runningAPIServers(ctx, r, seen)
	now := time.Now()
	copies, err := r.PKI.Copies(now)
	if err != nil {
		return nil, err
	}
	// A copy from before a new CA is only named: replacing the CA is also the way to revoke it.
	c.OK = len(c.Findings) == 0 && !slices.ContainsFunc(copies, func(one pki.Copy) bool { return one.Due && !one.OldCA })
	c.Findings = append(c.Findings, diagnosis.OfCopies(copies, now)...)
	for i := range c.Certificates {
		f := &c.Certificates[i]
		if !f.NotAfter.IsZero() {
			f.DaysLeft = int(f.NotAfter.Sub(now) / (24 * time.Hour))
		}
		c.OK = c.OK && len(f.Problems) == 0
	}
	return c, nil
}

// runningAPIServers adds what the delivered files do not show: a process can use other files, or earlier ones.
func (c *CertificateCheck) runningAPIServers(ctx context.Context, r *converge.State, seen diagnosis.Evidence) {
	r.Copy.Find()
	machines := kube.Machines(r.Run)
	reached := slices.DeleteFunc(converge.APIServerHosts(r.Run), func(c collector.APIServerHost) bool {
		return slices.ContainsFunc(machines, func(h *engine.Host) bool { return h.Name == c.Name && h.Remote == nil })
	})
	seen.Now, seen.APIServerHosts = time.Now(), collector.ReadAPIServers(ctx, r.Kubernetes.ControlPlane().Owner, reached)
	c.Findings = append(c.Findings, diagnosis.OfAPIServerCertificates(seen)...)
}

// withAllHosts lets a host without certificates have empty ones.
func withAllHosts(bundle pki.Bundle, cluster *inventory.Cluster) pki.Bundle {
	for _, h := range cluster.Hosts {
		if _, ok := bundle.Hosts[h.Name]; !ok {
			bundle.Hosts[h.Name] = pki.HostPairs{}
		}
	}
	return bundle
}

// hostCertificates is what was found on one host.
type hostCertificates struct {
	certificates []FoundCertificate
	problems     diagnosis.Findings
}

func (c *hostCertificates) failed(h *engine.Host, code diagnosis.Code, what string) {
	c.problems = append(c.problems, diagnosis.Finding{Where: h.Name, Code: code, What: what})
}

func (c *hostCertificates) read(ctx context.Context, h *engine.Host, unreachable error) {
	if unreachable != nil {
		c.failed(h, diagnosis.HostUnreachable, "host unreachable: "+unreachable.Error())
	} else if err := converge.ReadFacts(ctx, h); err != nil {
		c.failed(h, diagnosis.NotRead, strings.TrimPrefix(err.Error(), h.Name+": "))
	}
}

func (c *hostCertificates) readAPIServer(ctx context.Context, a *engine.Host) {
	if err := apiserver.Look(ctx, a); err != nil {
		c.failed(a, diagnosis.HostUnreachable, "host unreachable: "+err.Error())
	}
}

// installed judges the files of a host. It returns them by name.
func (c *hostCertificates) installed(h *engine.Host, in *pki.Inspection, dir diagnosis.CertificateDir) map[string]pki.Certificate {
	installed := map[string]pki.Certificate{}
	for _, f := range h.Want.Files {
		name, ext := strings.TrimSuffix(path.Base(f.Path), path.Ext(f.Path)), path.Ext(f.Path)
		if ext != ".crt" {
			continue
		}
		var text []byte
		if have, ok := h.Facts.Files[f.Path]; ok {
			text = []byte(have.Text)
		}
		if name == "ca" {
			for _, one := range in.JudgeBundle(text) {
				one.Path = f.Path
				c.certificates = append(c.certificates, FoundCertificate{Certificate: one, Place: PlaceHost, On: h.Name})
			}
			continue
		}
		one, renewed := judgeCertificate(h, in, name, text)
		pair := installedKey(h, name)
		pair.Differs = text != nil && !bytes.Equal(bytes.TrimSpace(text), bytes.TrimSpace(f.Content))
		if problem := pair.Problem(dir); problem != "" && !renewed && len(one.Problems) == 0 {
			one.Problems = append(one.Problems, problem)
		}
		one.Path = f.Path
		installed[name] = one
		c.certificates = append(c.certificates, FoundCertificate{Certificate: one, Place: PlaceHost, On: h.Name})
	}
	return installed
}

// judgeCertificate describes a certificate of a host, such as "server". renewed reports that kubeadm has renewed
// it, so that it may differ from that of the workstation, even in its key algorithm.
func judgeCertificate(h *engine.Host, in *pki.Inspection, name string, text []byte) (c pki.Certificate, renewed bool) {
	c = in.Judge(h.Name, name, text)
	if renewed = len(h.Want.Units) > 0 && h.Want.Units[0].IsPod() && in.Succeeds(h.Name, name, text); renewed {
		c.Problems = nil
	}
	return c, renewed
}

// installedKey compares the key beside a certificate with the workstation's by its hash, so that no key travels.
func installedKey(h *engine.Host, name string) (p diagnosis.InstalledPair) {
	for _, f := range h.Want.Files {
		if path.Base(f.Path) == name+".key" {
			have, exists := h.Facts.Files[f.Path]
			sum := sha256.Sum256(f.Content)
			p.KeyMissing, p.KeyDiffers = !exists, have.SHA256 != hex.EncodeToString(sum[:])
			p.KeyAccess = [2]string{fmt.Sprintf("%04o", have.Mode), have.Owner + ":" + have.Group}
			p.WantedKeyAccess = [2]string{fmt.Sprintf("%04o", f.Mode.Perm()), f.Owner + ":" + f.Group}
		}
	}
	return p
}

// served compares what the member shows with what is installed.
func (c *hostCertificates) served(ctx context.Context, h *engine.Host, in *pki.Inspection, installed map[string]pki.Certificate) {
	client := in.Bundle.HealthcheckClient
	if len(client.Cert) == 0 || len(client.Key) == 0 {
		return // the workstation's part says so
	}
	const fix = "; run muster status to see whether the member is running"
	ports := rotation.LookAtServed(ctx, h, client)
	if len(ports) > 1 && !slices.ContainsFunc(ports, func(s rotation.Served) bool { return s.Err == nil }) {
		c.failed(h, diagnosis.NotRead, ports[len(ports)-1].Err.Error()+"; its other ports fail, too"+fix)
		return
	}
	for _, s := range ports {
		if s.Err != nil {
			c.failed(h, diagnosis.NotRead, s.Err.Error()+fix)
			continue
		}
		one, _ := judgeCertificate(h, in, string(s.Role), s.PEM())
		if one.Serial != installed[string(s.Role)].Serial {
			one.Problems = append(one.Problems, "it differs from the installed certificate; run muster certs renew to load that one")
		}
		c.certificates = append(c.certificates, FoundCertificate{Certificate: one, Place: PlaceServed, On: h.Name, Endpoint: s.Endpoint})
	}
}
