package kubeobject

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
)

// Digest is equal for two values with the SameDeclaration.
func Digest(value []byte) string {
	if Parse(value).UID != "" {
		if declared, err := json.Marshal(declaration(value)); err == nil {
			value = declared
		}
	}
	return fmt.Sprintf("%x", sha256.Sum256(value))
}
