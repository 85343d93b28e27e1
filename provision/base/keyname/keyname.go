// Package keyname says what a key belongs to, by its name alone, and makes names safe to print.
package keyname

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Registry is the default prefix of the keys of a kube-apiserver.
const Registry = "/registry/"

// Test is the prefix of the key that muster writes, reads and deletes to verify a cluster.
const Test = "muster/verify/"

// Name is what a key belongs to. A key of Kubernetes has a Resource, and a Namespace unless it is
// cluster-wide. Any other key has a Prefix, which is empty if the key has only one part.
type Name struct {
	Resource, Namespace string
	Prefix              string
}

func parse(root, parent, key string) Name {
	resource, rest, _ := strings.Cut(key[len(root):], "/")
	if root == "" || resource == "" {
		start := len(key) - len(strings.TrimPrefix(key[len(parent):], "/"))
		if end := strings.IndexByte(key[start:], '/'); end >= 0 {
			return Name{Prefix: key[:start+end+1]}
		}
		return Name{}
	}
	switch second, after, more := strings.Cut(rest, "/"); {
	case more && resource == "services" && strings.Contains(after, "/"): // specs or endpoints
		resource, rest = resource+"/"+second, after
	case more && strings.Contains(resource, "."): // a group comes first: apps.example.com/widgets
		resource, rest = second+"."+resource, after
	}
	if namespace, _, more := strings.Cut(rest, "/"); more {
		return Name{Resource: resource, Namespace: namespace}
	}
	return Name{Resource: resource}
}

// String returns a text such as "pods in default", "minions" or "/config/".
func (n Name) String() string {
	switch {
	case n.Resource != "" && n.Prefix != "":
		return Name{Resource: n.Resource, Namespace: n.Namespace}.String() + " (" + n.Prefix + ")"
	case n.Namespace != "":
		return n.Resource + " in " + n.Namespace
	case n == Name{}:
		return "other keys"
	}
	return n.Resource + n.Prefix
}

// Printable returns a key as one line of valid UTF-8 without control characters. These, other
// invisible characters, invalid bytes and the backslash are escaped as in Go: \n, \x1b, \u202e, \\.
func Printable(key string) string {
	var b strings.Builder
	for len(key) > 0 {
		r, size := utf8.DecodeRuneInString(key)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, key[0])
		case r == '\\' || !strconv.IsPrint(r):
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		default:
			b.WriteRune(r)
		}
		key = key[size:]
	}
	return b.String()
}
