package intake

import (
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// A part is a nested message or an element of a list. It has as few as two bytes in a message, and about partBytes when it is decoded.
	partBytes = 128
	// fewParts are not worth counting. The transactions of Kubernetes have seven.
	fewParts = 128
	// bytesOfPart divides the size of the largest message into the most parts that one may have.
	bytesOfPart = 8
)

// BeforeMessage waits until the request has the memory to decode data into a message. maxMessage is the size of the largest message.
func (r *Request) BeforeMessage(ctx context.Context, data []byte, into proto.Message, maxMessage int) error {
	if len(data) <= 2*fewParts {
		return nil
	}
	return r.awaitParts(ctx, len(data), partsOfMessage(data, into.ProtoReflect().Descriptor(), 0), maxMessage)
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

// partsOfMessage stops where the decoder does, too: at malformed bytes, and at its greatest depth.
func partsOfMessage(data []byte, message protoreflect.MessageDescriptor, depth int) (parts int) {
	for fields := message.Fields(); len(data) > 0 && depth < protowire.DefaultRecursionLimit; {
		number, kind, tagBytes := protowire.ConsumeTag(data)
		if tagBytes < 0 {
			break
		}
		valueBytes := protowire.ConsumeFieldValue(number, kind, data[tagBytes:])
		if valueBytes < 0 {
			break
		}
		switch field := fields.ByNumber(number); {
		case field == nil || kind != protowire.BytesType:
		case field.Message() != nil:
			nested, _ := protowire.ConsumeBytes(data[tagBytes:])
			parts += 1 + partsOfMessage(nested, field.Message(), depth+1)
		case field.IsList():
			parts++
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
