package remote

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"
)

// knownKey is a host key in a known_hosts file.
type knownKey struct {
	place  string // "FILE:LINE"
	marker string // "", "@cert-authority" or "@revoked"
	key    ssh.PublicKey
}

// knownKeys returns the keys that known_hosts text has for a host. ssh ignores
// lines that it cannot read, and so does this.
func knownKeys(file string, text []byte, host string) []knownKey {
	var keys []knownKey
	number := 0
	for line := range bytes.Lines(text) {
		number++
		fields := strings.Fields(string(line))
		var marker string
		if len(fields) > 0 && strings.HasPrefix(fields[0], "@") {
			marker, fields = fields[0], fields[1:]
		}
		if len(fields) < 3 || strings.HasPrefix(fields[0], "#") || !matchesHost(fields[0], host) {
			continue
		}
		blob, err := base64.StdEncoding.DecodeString(fields[2])
		if err != nil {
			continue
		}
		key, err := ssh.ParsePublicKey(blob)
		if err != nil {
			key = publicDSA(fields[1] + " " + fields[2])
		}
		if key != nil && key.Type() == fields[1] {
			keys = append(keys, knownKey{place: fmt.Sprintf("%s:%d", file, number), marker: marker, key: key})
		}
	}
	return keys
}

// readKnownKeys returns the keys of a host in several files. Files that cannot be
// read have none.
func readKnownKeys(files []string, host string) []knownKey {
	var keys []knownKey
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil {
			keys = append(keys, knownKeys(file, text, host)...)
		}
	}
	return keys
}

// knownName is the name of a host in known_hosts.
func knownName(host string, port int) string {
	host = strings.ToLower(host)
	if port == defaultPort || port == 0 {
		return host
	}
	return "[" + host + "]:" + strconv.Itoa(port)
}

// matchesHost evaluates the first field of a known_hosts line: a hash, or a list
// of patterns of which no negated one may match.
func matchesHost(field, host string) bool {
	if rest, ok := strings.CutPrefix(field, "|1|"); ok {
		salt, want, _ := strings.Cut(rest, "|")
		key, err := base64.StdEncoding.DecodeString(salt)
		if err != nil {
			return false
		}
		return hashedName(key, host) == want
	}
	matches := false
	for _, pattern := range strings.Split(strings.ToLower(field), ",") {
		negated := strings.HasPrefix(pattern, "!")
		if !matchesPattern(strings.TrimPrefix(pattern, "!"), host) {
			continue
		}
		if negated {
			return false
		}
		matches = true
	}
	return matches
}

func hashedName(salt []byte, host string) string {
	hash := hmac.New(sha1.New, salt)
	hash.Write([]byte(host))
	return base64.StdEncoding.EncodeToString(hash.Sum(nil))
}

// matchesPattern evaluates * and ?.
func matchesPattern(pattern, text string) bool {
	for i := 0; i < len(pattern); i++ {
		switch {
		case pattern[i] == '*':
			rest := strings.TrimLeft(pattern[i:], "*")
			for j := i; j <= len(text); j++ {
				if matchesPattern(rest, text[j:]) {
					return true
				}
			}
			return false
		case i >= len(text) || pattern[i] != '?' && pattern[i] != text[i]:
			return false
		}
	}
	return len(pattern) == len(text)
}
