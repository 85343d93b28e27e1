package kubekeys

import (
	"slices"
	"strconv"
)

// Exposed returns the removed recipients who know a key of the current version, and the names of those keys.
// readers has, by the name of a version, the removed recipients who could decrypt it.
func (s *Saved) Exposed(readers map[string][]string) (people, keys []string) {
	for name, version := range s.named {
		if known := version.secretsUsedBy(s.Current); len(known) > 0 && len(readers[name]) > 0 {
			people, keys = append(people, readers[name]...), append(keys, known...)
		}
	}
	slices.Sort(people)
	slices.Sort(keys)
	return slices.Compact(people), slices.Compact(keys)
}

// secretsUsedBy names the secrets that still work with other files. A key that is only trusted, or only decrypts, counts:
// it signs what Kubernetes accepts, or opens the Secrets that were not written again.
func (s Set) secretsUsedBy(current Set) (names []string) {
	trustedBy := map[string][]string{CAKey: {CACert}, FrontProxyKey: {FrontProxyCert}, AccountKey: {AccountKey, AccountPublicKey}}
	for secret, files := range trustedBy {
		if slices.ContainsFunc(files, func(file string) bool { return shareKey(s[secret], current[file]) }) {
			names = append(names, secret)
		}
	}
	known := encryptionKeys(s[Encryption])
	for _, k := range encryptionKeys(current[Encryption]) {
		if slices.ContainsFunc(known, func(other key) bool { return other.Secret == k.Secret }) {
			names = append(names, "the encryption key "+strconv.QuoteToASCII(k.Name))
		}
	}
	return names
}

func encryptionKeys(text []byte) (all []key) {
	c, _ := parseConfiguration(text) // Set.Add has accepted it
	for _, e := range c.Entries {
		for _, p := range e.readers() {
			for _, s := range p {
				all = append(all, s.Keys...)
			}
		}
	}
	return all
}
