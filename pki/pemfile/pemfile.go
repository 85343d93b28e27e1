// Package pemfile names the format of certificate and key files that muster cannot read,
// and how to convert them.
package pemfile

import (
	"bytes"
	"encoding/pem"
	"strings"

	"muster/templates/shellword"
)

const begin = "-----BEGIN "

// Fault returns what keeps muster from reading a certificate or a private key in PEM, and
// the command that converts the file. Both are empty for a file that muster reads.
func Fault(path string, text []byte) (cause, hint string) {
	isKey := strings.HasSuffix(path, ".key") || bytes.Contains(text, []byte("PRIVATE KEY"))
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return "is empty", "restore the file"
	case bytes.Contains(text, []byte(begin+"ENCRYPTED PRIVATE KEY")), bytes.Contains(text, []byte("Proc-Type: 4,ENCRYPTED")):
		return "is encrypted by openssl", "decrypt it: " + convert(path, "pkey") + "; muster certs encrypt-key can then encrypt it in the format of muster"
	case bytes.HasPrefix(text, []byte("\uFEFF")):
		return "starts with a byte order mark", "save the file without it"
	case bytes.Contains(text, []byte(begin)):
		return "", ""
	case bytes.HasPrefix(text, []byte("age-encryption.org/")):
		return "is encrypted by age in the binary format", "encrypt it again with age --armor"
	case isKey && text[0] == sequence:
		return "is in DER format", "convert it to PEM: " + convert(path, "pkey", "-inform", "DER")
	case text[0] == sequence:
		return "is in DER format", "convert it to PEM: " + convert(path, "x509", "-inform", "DER")
	}
	return "is not in PEM format", "restore the file, or convert it with openssl"
}

// KeyFault returns why a file cannot be parsed as a private key, or "" if it can. The text follows the name of the file.
func KeyFault(text []byte) string {
	if cause, _ := Fault("", text); cause != "" {
		return cause
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if !strings.HasSuffix(block.Type, "PRIVATE KEY") { // such as EC PARAMETERS
			continue
		}
		if _, err := parseKey(block); err != nil {
			return "cannot be parsed: " + err.Error()
		}
		return ""
	}
	return "contains no complete private key in PEM"
}

// sequence is the first byte of every certificate and key in DER.
const sequence = 0x30

// convert returns a command that has openssl write the file again.
func convert(path, command string, options ...string) string {
	words := append([]string{"openssl", command}, options...)
	return shellword.Join(append(words, "-in", path, "-out", path+".pem")...) + " && " + shellword.Join("mv", path+".pem", path)
}
