package kubeobject

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"net/netip"
	"slices"
	"strings"
)

// Allocation is a RangeAllocation: the bitmap of the node ports or cluster IPs that are in use.
type Allocation struct {
	// Range is such as 30000-32767 or 10.96.0.0/12.
	Range string
	Data  []byte

	stored []byte
}

// The fields of a RangeAllocation.
const rangeField, dataField = 2, 3

// ParseAllocation returns nil unless the value is a RangeAllocation in protobuf or JSON.
func ParseAllocation(value []byte) *Allocation {
	value = uncompressed(value)
	a := &Allocation{stored: value}
	if envelope, ok := bytes.CutPrefix(value, []byte(protobufMagic)); ok {
		object := message(envelope).field(rawField)
		a.Range, a.Data = string(object.field(rangeField)), object.field(dataField)
	} else if json.Unmarshal(value, a) != nil {
		return nil
	}
	if a.Range == "" {
		return nil
	}
	return a
}

// Reserve marks one of Object.Addresses as used, if it is in the range.
func (a *Allocation) Reserve(address string) {
	if bit := a.bit(address); bit >= 0 {
		used := integer(a.Data)
		a.Data = used.SetBit(used, bit, 1).Bytes()
	}
}

// ReserveAll marks the addresses of another state of the same range as used.
func (a *Allocation) ReserveAll(other *Allocation) {
	if other != nil && other.Range == a.Range {
		a.Data = new(big.Int).Or(integer(a.Data), integer(other.Data)).Bytes()
	}
}

func integer(bigEndian []byte) *big.Int { return new(big.Int).SetBytes(bigEndian) }

// bit is negative for an address outside the range.
func (a *Allocation) bit(address string) int {
	var port, first, last int
	if _, err := fmt.Sscanf(address+" "+a.Range, nodePortText+"%d %d-%d", &port, &first, &last); err == nil && port <= last {
		return port - first
	}
	const mostBits = 24 // a kube-apiserver has no larger bitmap
	ip, _ := netip.ParseAddr(strings.TrimPrefix(address, clusterIPText))
	if network, _ := netip.ParsePrefix(a.Range); network.Contains(ip) {
		if offset := new(big.Int).Sub(integer(ip.AsSlice()), integer(network.Masked().Addr().AsSlice())); offset.BitLen() <= mostBits {
			return int(offset.Int64()) - 1 // the address of the network has no bit
		}
	}
	return -1
}

// Value returns the stored value with the present Data.
func (a *Allocation) Value() []byte {
	if envelope, ok := bytes.CutPrefix(a.stored, []byte(protobufMagic)); ok {
		object := message(envelope).field(rawField).with(dataField, a.Data)
		return slices.Concat([]byte(protobufMagic), []byte(message(envelope).with(rawField, object)))
	}
	var fields map[string]any
	_ = json.Unmarshal(a.stored, &fields) // ParseAllocation has read it
	fields["data"] = a.Data
	value, _ := json.Marshal(fields)
	return value
}
