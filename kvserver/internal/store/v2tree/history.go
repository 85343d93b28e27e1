package v2tree

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"path"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v2error"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v2store"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/store/v2tree/v2pb"
)

// historySize is the number of changes in the history, as in etcd.
const historySize = 1000

func eventKey(index uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte(eventPrefix), index)
}

// firstEvent returns the index of the oldest change in the history. Indexes up to
// firstIndex count as part of it.
func (t *Tree) firstEvent() uint64 {
	if t.Index() <= historySize {
		return 1
	}
	return t.Index() - historySize + 1
}

// Find returns the first change for a watcher of the path, from the index since on, or
// nil if there is none yet. The error is a *v2error.Error if the index is older than the
// history, or a failure of the store.
func (t *Tree) Find(at string, recursive bool, since uint64) (found *v2store.Event, err error) {
	if since < t.firstEvent() {
		return nil, t.refuse(v2error.EcodeEventIndexCleared,
			fmt.Sprintf("the requested history has been cleared [%d/%d]", t.firstEvent(), since))
	}
	watched, below := []byte(at), []byte(path.Clean(at))
	err = t.scanFrom(eventKey(since), []byte(eventPrefix), func(_, value []byte) (bool, error) {
		if changed := bytesField(value, eventPath); !bytes.HasPrefix(changed, below) && !bytes.HasPrefix(watched, changed) {
			return true, nil // decoding would take most of the time
		}
		e := &v2pb.Event{}
		if err := proto.Unmarshal(value, e); err != nil {
			return false, err
		}
		if e.GetRefresh() || !concerns(e, at, recursive) {
			return true, nil
		}
		found = externalEvent(e)
		found.EtcdIndex = t.Index()
		return false, nil
	})
	return found, err
}

// eventPath is the number of v2pb.Event.path.
const eventPath = 2

// bytesField returns a field of an encoded message, or nil if that does not begin with fields of bytes up to it.
func bytesField(message []byte, wanted protowire.Number) []byte {
	for {
		number, kind, tagLength := protowire.ConsumeTag(message)
		if tagLength < 0 || kind != protowire.BytesType {
			return nil
		}
		value, length := protowire.ConsumeBytes(message[tagLength:])
		if length < 0 || number == wanted {
			return value
		}
		message = message[tagLength+length:]
	}
}

// concerns reports whether a watcher gets a change from the history. As in etcd, the
// change may be hidden, and the removal of a directory also goes to watchers whose path
// only starts with the same text.
func concerns(e *v2pb.Event, watched string, recursive bool) bool {
	changed := string(e.GetPath())
	switch {
	case changed == watched:
		return true
	case recursive && strings.HasPrefix(changed, strings.TrimSuffix(path.Clean(watched), "/")+"/"):
		return true
	default:
		gone := e.GetAction() == v2store.Delete || e.GetAction() == v2store.Expire
		return gone && e.GetPrevious().GetDir() && strings.HasPrefix(watched, changed)
	}
}

func externalEvent(e *v2pb.Event) *v2store.Event {
	at, now := string(e.GetPath()), time.Unix(0, e.GetTime())
	event := &v2store.Event{Action: e.GetAction(), EtcdIndex: e.GetNode().GetModified(), Refresh: e.GetRefresh()}
	event.Node = external(at, e.GetNode(), now)
	if e.GetPrevious() != nil {
		event.PrevNode = external(at, e.GetPrevious(), now)
	}
	switch e.GetAction() {
	case v2store.Delete, v2store.CompareAndDelete, v2store.Expire:
		event.Node.Value = nil
	}
	return event
}
