package preflight

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"muster/pki"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
)

// Exam is the examination of one host.
type Exam struct {
	*engine.Host
	run     *engine.Run
	store   *pki.Store
	trusted []string // fingerprints of the CAs on the workstation
	found   *Error
	owner   collector.Owner
}

// Check looks for one kind of problem. An error means that it could not look.
type Check func(*Exam) error

// Examiner examines the hosts of a run.
type Examiner struct {
	Run   *engine.Run
	Store *pki.Store
}

// Examine makes all checks on the hosts and returns what they have found.
func (x Examiner) Examine(hosts []*engine.Host, checks ...Check) (*Error, error) {
	found := &Error{}
	trusted, err := trustedCAs(x.Run.Cluster.PKI.Dir)
	if err != nil {
		return nil, err
	}
	owner := collector.TargetOf(x.Run).Owner()
	for _, h := range hosts {
		e := &Exam{Host: h, run: x.Run, store: x.Store, trusted: trusted, found: found, owner: owner}
		for _, check := range checks {
			if err := check(e); err != nil {
				return nil, engine.Local(err)
			}
		}
	}
	return found, nil
}

// AsRoot makes checks only where the login user can become root: otherwise the facts that they
// need are incomplete, and Privilege reports it.
func AsRoot(checks ...Check) Check {
	return func(e *Exam) error {
		if e.Remote.Privilege().Problem != "" {
			return nil
		}
		for _, check := range checks {
			if err := check(e); err != nil {
				return err
			}
		}
		return nil
	}
}

// Problem adds a problem of the host.
func (e *Exam) Problem(text, hint string) { e.found.Add(e.Name, text, hint) }

// Found adds a problem that has a code of its own.
func (e *Exam) Found(f diagnosis.Finding) { e.found.AddFinding(f) }

func (e *Exam) coded(code diagnosis.Code, text, hint string) {
	e.Found(diagnosis.Finding{Where: e.Name, Code: code, What: text, Remedy: hint})
}

// trustedCAs returns the fingerprints of the CAs in the workstation's directory: none before
// the first apply, one, or two during a rotation.
func trustedCAs(dir string) ([]string, error) {
	path := filepath.Join(dir, "ca.crt")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, engine.Local(fmt.Errorf("read the CA certificate: %w", err))
	}
	sums, err := actual.Fingerprints(text)
	if err != nil {
		return nil, engine.Local(fmt.Errorf("%s: %w", path, err))
	}
	return sums, nil
}
