package doctor

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/internal/diagnosis"
)

// certificates applies the rules of muster certs check to the CA and to the files of the hosts.
func (d *doctor) certificates(in *pki.Inspection) {
	if len(d.status.Findings.Having(diagnosis.CoversCertificates)) > 0 {
		return
	}
	report := func(where, file string, c pki.Certificate, fix string) {
		if len(c.Problems) > 0 {
			d.find(diagnosis.CertificateWrong, where, file+": "+strings.Join(c.Problems, "; "), fix)
		}
	}
	for _, c := range in.Certificates {
		if c.Role == pki.CA {
			for _, problem := range c.Problems {
				what, fix, _ := strings.Cut(problem, "; ")
				d.find(diagnosis.CertificateWrong, diagnosis.Cluster, c.Path+": "+what, cmp.Or(fix, "run muster certs check"))
			}
		}
	}
	for _, h := range d.run.Hosts {
		for _, file := range h.Want.Files {
			name, isCertificate := strings.CutSuffix(path.Base(file.Path), ".crt")
			switch have, exists := h.Facts.Files[file.Path]; {
			case !isCertificate || !exists || h.Remote == nil || h.Remote.Privilege().Problem != "" || d.diagnosed(h.Name, diagnosis.CertificateWrong):
			case name == "ca":
				for _, c := range in.JudgeBundle([]byte(have.Text)) {
					report(h.Name, file.Path, c, "run muster certs check")
				}
			default:
				c, _ := judgeCertificate(h, in, name, []byte(have.Text))
				fix := "run muster certs renew"
				if slices.Contains(c.Problems, "its names have changed") { // a renewal keeps the names
					fix = "run muster apply"
				}
				report(h.Name, file.Path, c, fix)
			}
		}
	}
}
