package lab

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"muster/provision"
)

const hostPKI = "/etc/muster/pki"

// mappedAddressClient connects to the host $1 with a certificate of the cluster's CA that Go 1.26 has accepted.
const mappedAddressClient = `openssl req -x509 -CA pki/ca.crt -CAkey pki/ca.key -key app/app.key -subj /CN=app -out app/mapped.crt \
	-addext basicConstraints=CA:false -addext subjectAltName=IP:::ffff:127.0.0.1
! timeout 20 openssl s_client -quiet -connect "$1:2379" -cert app/mapped.crt -key app/app.key </dev/null`

// certificateRows are about the certificates, the keys on the workstation, and who gets in.
func certificateRows() []row {
	return []row{{
		code:  "ca-key-missing",
		cause: func(s *scene) { s.sh("mv pki/ca.key .") },
		says:  "put the key there",
		fix:   func(s *scene, _ provision.Finding) { s.sh("mv ca.key pki") },
	}, {
		code:  "pki-missing",
		cause: func(s *scene) { s.sh("mv pki/ca.key .; rm -r pki") },
		fix: func(s *scene, f provision.Finding) {
			s.follow(f)
			s.expectFirst("status", "ca-key-missing") // no host has it
			s.sh("mv ca.key pki")
		},
	}, {
		code:  "certificates-expire",
		cause: func(s *scene) { s.age(1, 5*24*time.Hour) },
	}, {
		code:  "renewal-overdue",
		cause: func(s *scene) { s.age(1, 100*24*time.Hour) },
	}, {
		code: "export-outdated",
		cause: func(s *scene) {
			s.exportForApp()
			s.redate(100*24*time.Hour, filepath.Join(s.state, "app/app.crt"))
		},
	}, {
		code: "client-certificate-expires",
		cause: func(s *scene) {
			s.exportForApp()
			s.sh("cp -a app delivered")
			s.redate(5*24*time.Hour, filepath.Join(s.state, "delivered/app.crt"))
			s.connectAsApp()
		},
		says: "give it the files",
		fix: func(s *scene, f provision.Finding) {
			s.follow(f)
			s.sh("cp app/* delivered")
			s.connectAsApp()
		},
	}, {
		code: "client-certificate-unparsable",
		cause: func(s *scene) {
			s.exportForApp()
			s.sh(mappedAddressClient, s.address(0))
		},
		says: "without an address such as ::ffff:127.0.0.1",
		fix: func(s *scene, _ provision.Finding) {
			s.sh("cp -a app delivered")
			s.connectAsApp()
			s.root("systemctl restart musterd", 0) // instead of the ten minutes after which the member forgets the client
		},
	}, {
		code:  "certificates-expired",
		cause: func(s *scene) { s.age(1, -time.Hour); s.whileStopped("true", 1) },
	}, {
		code:  "rotation-unfinished",
		cause: func(s *scene) { s.run("muster certs rotate-ca --until trust") },
	}, {
		code: "pki-outdated",
		cause: func(s *scene) {
			s.sh("cp -a pki before")
			s.run("muster certs rotate-ca")
			s.sh("mv pki current; mv before pki")
		},
		says: "current",
		fix:  func(s *scene, _ provision.Finding) { s.sh("rm -r pki; mv current pki") },
	}, {
		code: "certificate-wrong",
		cause: func(s *scene) {
			s.root("cp -a /etc/muster /root/before", 1)
			s.run("muster certs rotate-ca")
			s.whileStopped("cp -a /root/before/. /etc/muster; rm -r /root/before", 1)
		},
	}, {
		code: "auth-denied",
		cause: func(s *scene) {
			s.sh("muster ctl -- user add root:secret; muster ctl -- user grant-role root root; muster ctl -- auth enable")
			s.row.Cleanup(func() { s.sh("muster ctl -- --user root:secret auth disable") })
		},
		says: "password",
		fix: func(s *scene, f provision.Finding) {
			s.sh(`muster() { command muster "$@" <<<secret; }; ` + f.Next)
		},
	}, {
		code: "access-remains", spends: true, long: true,
		cause: func(s *scene) {
			keys := strings.Split(s.sh("ssh-keygen -q -t ed25519 -N '' -C bob -f bob; cat .ssh/id_ed25519.pub bob.pub"), "\n")
			s.edit("pki: .*", fmt.Sprintf("pki: {dir: pki, recipients: [%q, %q]}", keys[0], keys[1]))
			s.run("muster apply")
			s.edit("pki: .*", fmt.Sprintf("pki: {dir: pki, recipients: [%q]}", keys[0]))
		},
		says: "then rotate the CA",
		fix: func(s *scene, f provision.Finding) {
			s.follow(f)
			s.follow(s.expectFirst("status", f.Code))
		},
	}}
}

// exportForApp gives the cluster a further client until the row ends.
func (s *scene) exportForApp() {
	s.row.Cleanup(func() { s.sh("rm -rf app delivered pki/clients") })
	s.run("muster certs export --client app app")
}

func (s *scene) connectAsApp() {
	s.sh(`cd delivered; etcdctl --endpoints "$1" --cacert ca.crt --cert app.crt --key app.key --command-timeout 1m get a`, s.endpoint(0))
}

// age lets the certificates of a member end after some time, on its host and on the workstation.
func (s *scene) age(host int, left time.Duration) {
	for _, name := range []string{"server.crt", "peer.crt"} {
		s.redate(left, filepath.Join(s.state, "pki/hosts", s.names[host], name), s.machines[host].Path(hostPKI+"/"+name))
	}
}

// redate signs the certificate in the first file again, for a year that ends after some time, and
// writes it to all files.
func (s *scene) redate(left time.Duration, files ...string) {
	s.t.Helper()
	ca, err := tls.LoadX509KeyPair(filepath.Join(s.state, "pki/ca.crt"), filepath.Join(s.state, "pki/ca.key"))
	s.check(err)
	text, err := os.ReadFile(files[0])
	s.check(err)
	block, _ := pem.Decode(text)
	cert, err := x509.ParseCertificate(block.Bytes)
	s.check(err)
	cert.NotAfter, cert.SignatureAlgorithm = time.Now().Add(left), x509.UnknownSignatureAlgorithm
	cert.NotBefore = cert.NotAfter.AddDate(-1, 0, 0)
	block.Bytes, err = x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey, ca.PrivateKey)
	s.check(err)
	for _, file := range files {
		s.check(os.WriteFile(file, pem.EncodeToMemory(block), 0o644))
	}
}
