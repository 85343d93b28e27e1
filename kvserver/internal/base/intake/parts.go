package intake

import (
	"context"
	"reflect"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// A part is a nested message or an element of a list. It has as few as two bytes in a message, and about partBytes when it is decoded.
	partBytes = 128
	// fewParts are not worth counting. The transactions of Kubernetes have five.
	fewParts = 128
	// bytesOfPart divides the size of the largest message into the most parts that one may have.
	bytesOfPart = 8
)

// BeforeMessage waits until the request has the memory to decode data into a message. maxMessage is the size of the largest message.
func (r *Request) BeforeMessage(ctx context.Context, data []byte, into proto.Message, maxMessage int) error {
	if len(data) <= 2*fewParts {
		return nil
	}
	return r.awaitParts(ctx, len(data), shapeOf(into).parts(data, 0), maxMessage)
}

// BeforeJSON is BeforeMessage for a request that Body has read.
func (r *Request) BeforeJSON(ctx context.Context, text []byte, maxMessage int) error {
	return r.awaitParts(ctx, textFactor*len(text), partsOfJSON(text), maxMessage)
}

func (r *Request) awaitParts(ctx context.Context, size, parts, maxMessage int) error {
	switch more := parts * partBytes; {
	case parts <= fewParts:
		return nil
	case parts > maxMessage/bytesOfPart:
		return rpctypes.ErrGRPCTooManyOps
	case size+more <= Window:
		return r.Received(more)
	default:
		return r.Await(ctx, size+more)
	}
}

// shape has the fields of a message that are parts, by their numbers. Asking the descriptor for each field of each
// request would take about as long as decoding it.
type shape struct{ fields []*shape }

var shapes sync.Map // by the Go type of the message

func shapeOf(message proto.Message) *shape {
	known, ok := shapes.Load(reflect.TypeOf(message))
	if !ok {
		known = newShape(message.ProtoReflect().Descriptor(), map[protoreflect.FullName]*shape{})
		shapes.Store(reflect.TypeOf(message), known)
	}
	return known.(*shape)
}

// newShape remembers the shapes that it has begun, because a transaction contains transactions.
func newShape(message protoreflect.MessageDescriptor, begun map[protoreflect.FullName]*shape) *shape {
	if message == nil {
		return &shape{} // an element of a list of strings
	}
	if s := begun[message.FullName()]; s != nil {
		return s
	}
	s := &shape{}
	begun[message.FullName()] = s
	for i := range message.Fields().Len() {
		if field := message.Fields().Get(i); field.Message() != nil || field.IsList() {
			s.fields = append(s.fields, make([]*shape, max(int(field.Number())+1-len(s.fields), 0))...)
			s.fields[field.Number()] = newShape(field.Message(), begun)
		}
	}
	return s
}

// parts stops where the decoder does, too: at malformed bytes, and at its greatest depth.
func (s *shape) parts(data []byte, depth int) (parts int) {
	for len(s.fields) > 0 && len(data) > 0 && depth < protowire.DefaultRecursionLimit {
		number, kind, tagBytes := protowire.ConsumeTag(data)
		if tagBytes < 0 {
			break
		}
		valueBytes := protowire.ConsumeFieldValue(number, kind, data[tagBytes:])
		if valueBytes < 0 {
			break
		}
		if kind == protowire.BytesType && int(number) < len(s.fields) && s.fields[number] != nil {
			nested, _ := protowire.ConsumeBytes(data[tagBytes:])
			parts += 1 + s.fields[number].parts(nested, depth+1)
		}
		data = data[tagBytes+valueBytes:]
	}
	return parts
}

// partsOfJSON counts the objects of valid JSON, and the strings in its lists.
func partsOfJSON(text []byte) (parts int) {
	var open []byte // the brackets around the position
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			if inString = !inString; inString && len(open) > 0 && open[len(open)-1] == '[' {
				parts++
			}
		case inString:
		case c == '{':
			open, parts = append(open, c), parts+1
		case c == '[':
			open = append(open, c)
		case c == '}' || c == ']':
			open = open[:max(len(open)-1, 0)]
		}
	}
	return parts
}
