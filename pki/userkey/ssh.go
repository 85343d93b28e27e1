package userkey

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/youmark/pkcs8"
	"golang.org/x/crypto/chacha20"
	"golang.org/x/crypto/ssh"
)

const (
	encryptedPKCS8 = "ENCRYPTED PRIVATE KEY"
	openSSHType    = "OPENSSH PRIVATE KEY"
	openSSHMagic   = "openssh-key-v1\x00"
	// maxRounds keeps a damaged file from taking hours. ssh-keygen uses 24.
	maxRounds = 1 << 12
)

var errDamaged = errors.New("the key file is damaged")

// ParseSSH returns a private key for ssh.NewSignerFromKey, or a *dsa.PrivateKey. The error for a key that needs
// DecryptSSH is an *ssh.PassphraseMissingError.
func ParseSSH(text []byte) (any, error) {
	text = tidy(text)
	switch block, _ := pem.Decode(text); {
	case block == nil:
	case block.Type == encryptedPKCS8:
		return nil, &ssh.PassphraseMissingError{}
	case block.Type == dsaType && block.Headers["DEK-Info"] == "":
		return parseDSA(block.Bytes)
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
	case block.Type == dsaType:
		return decryptDSA(block, passphrase)
	case block.Type == openSSHType:
		return decryptOpenSSH(block.Bytes, passphrase)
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
	return &Error{fmt.Errorf("the encryption of the key is not supported (%s)", what), "encrypt it again with ssh-keygen -p"}
}

// openSSHFile is described in PROTOCOL.key of OpenSSH.
type openSSHFile struct {
	Cipher, KDF     string
	Options         []byte
	Keys            uint32
	Public, Private []byte
	Tag             []byte `ssh:"rest"`
}

// decryptOpenSSH removes the encryption itself, because x/crypto knows only two of the ciphers.
func decryptOpenSSH(content, passphrase []byte) (any, error) {
	var f openSSHFile
	if ssh.Unmarshal(bytes.TrimPrefix(content, []byte(openSSHMagic)), &f) != nil || len(f.Private) < aes.BlockSize {
		return nil, errDamaged
	}
	decrypt := f.decryptAES
	if f.Cipher == "chacha20-poly1305@openssh.com" {
		decrypt = f.decryptChaCha
	}
	if err := decrypt(passphrase); err != nil {
		return nil, err
	}
	if !bytes.Equal(f.Private[:4], f.Private[4:8]) { // one random number, twice
		return nil, x509.IncorrectPasswordError
	}
	plain := ssh.Marshal(openSSHFile{Cipher: "none", KDF: "none", Keys: f.Keys, Public: f.Public, Private: f.Private})
	return ssh.ParseRawPrivateKey(pem.EncodeToMemory(&pem.Block{Type: openSSHType, Bytes: append([]byte(openSSHMagic), plain...)}))
}

func (f *openSSHFile) derive(passphrase []byte, size int) ([]byte, error) {
	var options struct {
		Salt   []byte
		Rounds uint32
	}
	if f.KDF != "bcrypt" || ssh.Unmarshal(f.Options, &options) != nil || options.Rounds > maxRounds {
		return nil, unsupported(fmt.Sprintf("%q with %d rounds", f.KDF, options.Rounds))
	}
	return bcryptKey(passphrase, options.Salt, options.Rounds, size), nil
}

func (f *openSSHFile) decryptAES(passphrase []byte) error {
	name, mode, _ := strings.Cut(strings.TrimSuffix(f.Cipher, "@openssh.com"), "-")
	keySize := map[string]int{"aes128": 16, "aes192": 24, "aes256": 32}[name]
	ivSize := map[string]int{"ctr": aes.BlockSize, "cbc": aes.BlockSize, "gcm": 12}[mode]
	if keySize == 0 || ivSize == 0 {
		return unsupported(fmt.Sprintf("%q", f.Cipher))
	}
	secret, err := f.derive(passphrase, keySize+ivSize)
	if err != nil {
		return err
	}
	block, err := aes.NewCipher(secret[:keySize])
	if err != nil || len(f.Private)%aes.BlockSize != 0 {
		return errDamaged
	}
	switch iv := secret[keySize:]; mode {
	case "ctr":
		cipher.NewCTR(block, iv).XORKeyStream(f.Private, f.Private)
	case "cbc":
		cipher.NewCBCDecrypter(block, iv).CryptBlocks(f.Private, f.Private)
	default:
		gcm, err := cipher.NewGCM(block)
		if err != nil {
			return err
		}
		if f.Private, err = gcm.Open(nil, iv, slices.Concat(f.Private, f.Tag), nil); err != nil {
			return x509.IncorrectPasswordError
		}
	}
	return nil
}

// decryptChaCha does not check the tag: the default cipher of key files has none either.
func (f *openSSHFile) decryptChaCha(passphrase []byte) error {
	secret, err := f.derive(passphrase, 2*chacha20.KeySize)
	if err != nil {
		return err
	}
	stream, err := chacha20.NewUnauthenticatedCipher(secret[:chacha20.KeySize], make([]byte, chacha20.NonceSize))
	if err != nil {
		return err
	}
	stream.SetCounter(1) // block 0 is the key of the tag
	stream.XORKeyStream(f.Private, f.Private)
	return nil
}
