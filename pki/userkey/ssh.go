package userkey

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/youmark/pkcs8"
	"golang.org/x/crypto/ssh"
)

const encryptedPKCS8 = "ENCRYPTED PRIVATE KEY"

var errDamaged = errors.New("the key file is damaged")

// ErrUnsupported is wrapped for a key that only ssh can read.
var ErrUnsupported = errors.New("not supported")

// otherCipher reports a key of OpenSSH that x/crypto cannot decrypt.
func otherCipher(block *pem.Block) bool {
	var head struct {
		Cipher string
		Rest   []byte `ssh:"rest"`
	}
	content, isOpenSSH := bytes.CutPrefix(block.Bytes, []byte("openssh-key-v1\x00"))
	return isOpenSSH && ssh.Unmarshal(content, &head) == nil && !slices.Contains([]string{"none", "aes256-ctr", "aes256-cbc"}, head.Cipher)
}

// ParseSSH returns a private key for ssh.NewSignerFromKey. The error for a key that needs
// DecryptSSH is an *ssh.PassphraseMissingError.
func ParseSSH(text []byte) (any, error) {
	text = tidy(text)
	switch block, _ := pem.Decode(text); {
	case block == nil:
	case block.Type == encryptedPKCS8:
		return nil, &ssh.PassphraseMissingError{}
	case block.Type == "DSA PRIVATE KEY":
		return nil, &Error{fmt.Errorf("a DSA key is %w", ErrUnsupported), "create another key with ssh-keygen"}
	case otherCipher(block): // refuse before the prompt for the passphrase
		return nil, unsupported("its cipher is not aes256-ctr")
	}
	return ssh.ParseRawPrivateKey(text)
}

// DecryptSSH is ParseSSH with a passphrase. The error for a wrong one is x509.IncorrectPasswordError.
func DecryptSSH(text, passphrase []byte) (any, error) {
	text = tidy(text)
	switch block, _ := pem.Decode(text); {
	case block == nil:
		return nil, errDamaged
	case len(passphrase) == 0:
		return nil, x509.IncorrectPasswordError
	case block.Type == encryptedPKCS8:
		return decryptPKCS8(block.Bytes, passphrase)
	}
	return ssh.ParseRawPrivateKeyWithPassphrase(text, passphrase)
}

func decryptPKCS8(der, passphrase []byte) (key any, err error) {
	defer func() {
		if recover() != nil { // the library does not check the lengths that it passes to the cipher
			err = errDamaged
		}
	}()
	switch key, err = pkcs8.ParsePKCS8PrivateKey(der, passphrase); {
	case err == nil:
		return key, nil
	case strings.Contains(err.Error(), "incorrect password"):
		return nil, x509.IncorrectPasswordError
	}
	return nil, unsupported(err.Error())
}

func unsupported(what string) error {
	return &Error{fmt.Errorf("the encryption of the key is %w (%s)", ErrUnsupported, what), "encrypt it again with ssh-keygen -p"}
}
