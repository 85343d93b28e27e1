package remote

import (
	"errors"
	"os"
	"slices"
	"strings"

	"muster/pki/userkey"
)

// This file recognizes the keys that ssh can use and the own client cannot.

var errKnownByDSA = errors.New("known_hosts has a DSA key for the host, which the built-in client cannot verify")

// isForeignKey compares texts, because x/crypto has no type for these errors.
func isForeignKey(err error) bool {
	return errors.Is(err, userkey.ErrUnsupported) ||
		strings.Contains(err.Error(), "unknown key algorithm") || strings.Contains(err.Error(), "unhandled key type")
}

// hasForeign reports whether ssh has a key that a login has not offered.
func (k *keyring) hasForeign(l *login) bool {
	for _, path := range l.hop.identityFiles {
		id := k.identity(path)
		if byAgent := id.public != nil && l.tried[string(id.public.Marshal())]; id.foreign && !byAgent {
			return true
		}
	}
	return !l.hop.settings.is("pkcs11provider", "", "none") || hasForeignCertificate(l.hop)
}

// hasForeignCertificate reports one that x/crypto cannot read, such as that of a DSA key or CA.
func hasForeignCertificate(h hop) bool {
	files := slices.Clone(h.certificateFiles)
	for _, path := range h.identityFiles {
		files = append(files, path, path+".pub", path+"-cert.pub")
	}
	for _, path := range files {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			continue
		}
		text, _ := os.ReadFile(path) // ssh could not read it either
		if kind, _, _ := strings.Cut(string(text), " "); strings.HasSuffix(kind, "-cert-v01@openssh.com") && readPublic(path) == nil {
			return true
		}
	}
	return false
}

// knownByDSA reports whether ssh would verify the host with a DSA key of known_hosts.
func knownByDSA(h hop, known []knownKey) bool {
	keyword := map[string]string{"": "hostkeyalgorithms", "@cert-authority": "casignaturealgorithms"}
	return slices.ContainsFunc(known, func(k knownKey) bool {
		return k.key.Type() == dsaAlgorithm && strings.Contains(h.settings.get(keyword[k.marker]), dsaAlgorithm)
	})
}
