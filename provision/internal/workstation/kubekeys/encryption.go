package kubekeys

import (
	"bytes"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// configuration is an EncryptionConfiguration. The first entry that lists a resource applies to it.
// The first provider of an entry writes, and all read.
type configuration struct {
	APIVersion string  `yaml:"apiVersion"`
	Kind       string  `yaml:"kind"`
	Entries    []entry `yaml:"resources"`
}

type entry struct {
	Resources []string   `yaml:"resources"`
	Providers []provider `yaml:"providers"`
}

// provider has one element, by its kind: aescbc, aesgcm, secretbox, kms or identity.
type provider map[string]*settings

type settings struct {
	Keys       []key          `yaml:"keys,omitempty"`
	Name       string         `yaml:"name,omitempty"`
	APIVersion string         `yaml:"apiVersion,omitempty"`
	Others     map[string]any `yaml:",inline"`
}

type key struct {
	Name   string `yaml:"name"`
	Secret string `yaml:"secret"`
}

const kms, identity = "kms", "identity"

// parseConfiguration takes an empty text for a kube-apiserver without encryption.
func parseConfiguration(text []byte) (c configuration, err error) {
	if text == nil {
		return configuration{APIVersion: "apiserver.config.k8s.io/v1", Kind: "EncryptionConfiguration"}, nil
	}
	if yaml.Unmarshal(text, &c) != nil || !strings.HasPrefix(c.Kind, "EncryptionConfig") { // the error of the parser can quote a key
		return c, errors.New("it is not an EncryptionConfiguration")
	}
	return c, nil
}

// readers returns a provider for each key of an entry, and one for each KMS and for clear values.
func (e entry) readers() (all []provider) {
	for _, p := range e.Providers {
		for _, kind := range slices.Sorted(maps.Keys(p)) {
			switch s := p[kind]; {
			case s == nil:
			case kind == kms || kind == identity:
				all = append(all, provider{kind: s})
			default:
				for _, k := range s.Keys {
					all = append(all, provider{kind: {Keys: []key{k}}})
				}
			}
		}
	}
	return all
}

// covers reports whether a name in an entry includes another: "*.*" includes all, and "*.apps" a group.
func covers(name, other string) bool {
	_, group, _ := strings.Cut(other, ".")
	return name == other || name == "*.*" || name == "*."+group
}

func (c configuration) lists(resource string) bool {
	return slices.ContainsFunc(c.Entries, func(e entry) bool {
		return slices.ContainsFunc(e.Resources, func(name string) bool { return covers(name, resource) })
	})
}

func (e entry) overlaps(other entry) bool {
	return slices.ContainsFunc(e.Resources, func(a string) bool {
		return slices.ContainsFunc(other.Resources, func(b string) bool { return covers(a, b) || covers(b, a) })
	})
}

// merge returns a configuration that writes like the current one, and also reads with the keys of the
// others. It adds no KMS provider: a kube-apiserver is not ready while the plugin of one is missing.
func merge(current []byte, others [][]byte) ([]byte, error) {
	c, err := parseConfiguration(current)
	if err != nil {
		return nil, err
	}
	var earlier []entry
	for _, text := range others {
		other, err := parseConfiguration(text)
		if err != nil {
			return nil, err
		}
		earlier = append(earlier, other.Entries...)
	}
	changed := false
	for _, e := range earlier {
		if dropped := slices.DeleteFunc(slices.Clone(e.Resources), c.lists); len(dropped) > 0 {
			c.Entries, changed = append(c.Entries, entry{dropped, []provider{{identity: {}}}}), true
		}
	}
	for _, e := range earlier {
		changed = c.readAlso(e) || changed
	}
	if !changed {
		return current, nil
	}
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err = errors.Join(encoder.Encode(c), encoder.Close())
	return text.Bytes(), err
}

func (c *configuration) readAlso(earlier entry) (changed bool) {
	for i := range c.Entries {
		e := &c.Entries[i]
		for _, reader := range earlier.readers() {
			has := slices.ContainsFunc(e.readers(), func(p provider) bool { return reflect.DeepEqual(p, reader) })
			if !has && reader[kms] == nil && e.overlaps(earlier) {
				e.Providers, changed = append(e.Providers, reader), true
			}
		}
	}
	return changed
}
