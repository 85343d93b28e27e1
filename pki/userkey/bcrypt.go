package userkey

import (
	"crypto/sha512"
	"crypto/subtle"
	"encoding/binary"
	"slices"

	"golang.org/x/crypto/blowfish" //nolint:staticcheck // the format of OpenSSH needs it
)

const bcryptText = "OxychromaticBlowfishSwatDynamite"

// bcryptKey is bcrypt_pbkdf(3) of OpenBSD, which x/crypto does not export: PBKDF2 with another
// hash, and with the bytes of its blocks interleaved.
func bcryptKey(passphrase, salt []byte, rounds uint32, size int) []byte {
	secret := sha512.Sum512(passphrase)
	blocks := make([][len(bcryptText)]byte, (size-1)/len(bcryptText)+1)
	for n := range blocks {
		chained := binary.BigEndian.AppendUint32(slices.Clone(salt), uint32(n+1))
		for range rounds {
			chained = bcryptHash(secret, sha512.Sum512(chained))
			subtle.XORBytes(blocks[n][:], blocks[n][:], chained)
		}
	}
	key := make([]byte, size)
	for i := range key {
		key[i] = blocks[i%len(blocks)][i/len(blocks)]
	}
	return key
}

func bcryptHash(secret, salt [sha512.Size]byte) []byte {
	const repeats = 64
	state, _ := blowfish.NewSaltedCipher(secret[:], salt[:]) // it fails only for an empty key
	for range repeats {
		blowfish.ExpandKey(salt[:], state)
		blowfish.ExpandKey(secret[:], state)
	}
	hash := []byte(bcryptText)
	for block := range slices.Chunk(hash, blowfish.BlockSize) {
		for range repeats {
			state.Encrypt(block, block)
		}
		slices.Reverse(block[:4]) // the words are little-endian
		slices.Reverse(block[4:])
	}
	return hash
}
