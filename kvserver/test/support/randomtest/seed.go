package randomtest

import (
	"crypto/sha256"
	"encoding/binary"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// variable holds any text. CI sets it to the version.
const variable = "MUSTER_TEST_SEED"

// Seed returns a number from 1 to 2^32, and logs how to repeat it. With MUSTER_TEST_SEED, the
// number depends only on that variable and the name of the test. Otherwise each call draws another.
func Seed(t testing.TB) uint64 {
	t.Helper()
	origin := os.Getenv(variable)
	if origin == "" {
		origin = strconv.FormatUint(rand.Uint64(), 36)
	}
	t.Logf("repeat with %s=%s", variable, origin)
	sum := sha256.Sum256([]byte(origin + " " + t.Name()))
	return 1 + uint64(binary.BigEndian.Uint32(sum[:]))
}

// New returns a generator that starts from Seed.
func New(t testing.TB) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(Seed(t), 0))
}
