package mvcc

import "hash/crc32"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// crcJoiner computes the CRC of two texts, one behind the other, from those of
// the texts. A CRC is the remainder of a polynomial, and to append n bytes is to
// multiply by x to the power of 8n.
type crcJoiner struct {
	table *crc32.Table
	// shifts[i][b] appends b<<8i bytes.
	shifts [4][256]uint32
}

// crcOne is the polynomial 1: powers grow towards the low bits.
const crcOne = 1 << 31

func newCRCJoiner(polynomial uint32) *crcJoiner {
	j := &crcJoiner{table: crc32.MakeTable(polynomial)}
	step := uint32(crcOne >> 8)
	for i := range j.shifts {
		shift := uint32(crcOne)
		for b := range j.shifts[i] {
			j.shifts[i][b], shift = shift, j.times(shift, step)
		}
		step = shift
	}
	return j
}

// join returns the CRC of a text with the CRC before, followed by one of size
// bytes with the CRC after.
func (j *crcJoiner) join(before, after, size uint32) uint32 {
	for i := 0; size > 0; i, size = i+1, size>>8 {
		before = j.times(before, j.shifts[i][byte(size)])
	}
	return before ^ after
}

// times multiplies two polynomials, modulo the polynomial of the CRC.
func (j *crcJoiner) times(a, b uint32) uint32 {
	product := carryless(uint64(a), uint64(b)) << 1
	high := uint32(product) // the powers from 32 on
	for range 4 {
		high = j.table[byte(high)] ^ high>>8
	}
	return uint32(product>>32) ^ high
}

// carryless multiplies two numbers of 32 bits without carries. Each partial product takes every
// fourth bit, so that its carries end in the three bits between.
func carryless(a, b uint64) uint64 {
	const m0, m1, m2, m3 = 0x1111111111111111, 0x2222222222222222, 0x4444444444444444, 0x8888888888888888
	a0, a1, a2, a3 := a&m0, a&m1, a&m2, a&m3
	b0, b1, b2, b3 := b&m0, b&m1, b&m2, b&m3
	return (a0*b0^a1*b3^a2*b2^a3*b1)&m0 | (a0*b1^a1*b0^a2*b3^a3*b2)&m1 |
		(a0*b2^a1*b1^a2*b0^a3*b3)&m2 | (a0*b3^a1*b2^a2*b1^a3*b0)&m3
}
