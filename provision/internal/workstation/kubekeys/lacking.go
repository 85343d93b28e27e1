package kubekeys

import (
	"muster/provision/snapshot"
)

// Lacking returns a function that names the key which an EncryptionConfiguration lacks for a stored value, or returns "".
func Lacking(config []byte) (func(key, value []byte) string, error) {
	openers, err := openersOf(config)
	return func(key, value []byte) string {
		if name, opened := open(openers, snapshot.Record{Key: key, Value: value}); !opened {
			return name
		}
		return ""
	}, err
}
