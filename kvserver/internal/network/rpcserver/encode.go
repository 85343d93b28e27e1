package rpcserver

import (
	"encoding/base64"
	"strconv"
	"strings"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Representations of HPACK (RFC 7541, section 6) and entries of its static table.
const (
	indexed      = 0x80
	addToTable   = 0x40
	resizeToZero = 0x20
	literal      = 0x00

	statusOK     = indexed | 8 // ":status: 200"
	statusName   = 8
	typeName     = 31
	firstDynamic = 62

	// defaultTable is the size of the dynamic table unless the client sets another one.
	defaultTable = 4096
)

// fieldEncoder encodes the header fields of responses. Only the two fields of every successful
// response are in the dynamic table, so that each takes one byte.
type fieldEncoder struct {
	// noTable is set if the client wants a smaller table. Then resize is set until a block of fields
	// begins with the new size.
	noTable, resize            bool
	typeInTable, statusInTable bool
}

// limitTable is called for each table size in the client's settings.
func (e *fieldEncoder) limitTable(size uint32) {
	if size < defaultTable && !e.noTable {
		*e = fieldEncoder{noTable: true, resize: true}
	}
}

// begin begins a block of fields.
func (e *fieldEncoder) begin(block []byte) []byte {
	if e.resize {
		e.resize = false
		return append(block, resizeToZero)
	}
	return block
}

// response appends the fields before the message of a gRPC response.
func (e *fieldEncoder) response(block []byte) []byte {
	block = append(e.begin(block), statusOK)
	switch {
	case e.noTable:
		return appendField(block, "content-type", grpcType)
	case !e.typeInTable:
		e.typeInTable = true
		return appendString(append(block, addToTable|typeName), grpcType)
	case e.statusInTable:
		return append(block, indexed|(firstDynamic+1))
	default:
		return append(block, indexed|firstDynamic)
	}
}

// success appends the fields after the message of a successful response.
func (e *fieldEncoder) success(block []byte) []byte {
	block = e.begin(block)
	switch {
	case e.noTable:
		return appendField(block, "grpc-status", "0")
	case !e.statusInTable:
		e.statusInTable = true
		return appendString(appendString(append(block, addToTable), "grpc-status"), "0")
	default:
		return append(block, indexed|firstDynamic)
	}
}

// failure returns the fields of an error. Without a response before it they are all that is sent.
func (e *fieldEncoder) failure(result *status.Status, alone bool) []byte {
	block := e.begin(nil)
	if alone {
		block = appendField(append(block, statusOK), "content-type", grpcType)
	}
	block = appendField(block, "grpc-status", strconv.Itoa(int(result.Code())))
	if result.Message() != "" {
		block = appendField(block, "grpc-message", escape(result.Message()))
	}
	if len(result.Details()) > 0 {
		if details, err := proto.Marshal(result.Proto()); err == nil {
			block = appendField(block, "grpc-status-details-bin", base64.RawStdEncoding.EncodeToString(details))
		}
	}
	return block
}

func appendStatus(block []byte, code int) []byte {
	if code == 200 {
		return append(block, statusOK)
	}
	return appendString(append(block, literal|statusName), strconv.Itoa(code))
}

// appendField appends a field that does not enter the table. The name is in lower case.
func appendField(block []byte, name, value string) []byte {
	return appendString(appendString(append(block, literal), name), value)
}

func appendString(block []byte, text string) []byte {
	const most = 1<<7 - 1 // lengths from here on need more than one byte
	length := len(text)
	if length < most {
		return append(append(block, byte(length)), text...)
	}
	block = append(block, most)
	for length -= most; length >= 1<<7; length >>= 7 {
		block = append(block, byte(length)|1<<7)
	}
	return append(append(block, byte(length)), text...)
}

// escape encodes a status message as gRPC does: bytes outside of printable ASCII, and the percent
// sign, become %XX.
func escape(message string) string {
	const digits = "0123456789ABCDEF"
	var escaped strings.Builder
	for i := range len(message) {
		if c := message[i]; c >= ' ' && c <= '~' && c != '%' {
			escaped.WriteByte(c)
		} else {
			escaped.Write([]byte{'%', digits[c>>4], digits[c&15]})
		}
	}
	return escaped.String()
}
