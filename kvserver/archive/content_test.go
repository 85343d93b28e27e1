package archive

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/raft"
)

// A newer version does not help with a log that is damaged or cannot be read.
func TestUnreadableLog(t *testing.T) {
	for _, c := range []struct {
		content io.Reader
		want    string
	}{
		{strings.NewReader("muster log 2\n"), "it is no log in a format that this version reads"},
		{strings.NewReader(""), "unexpected EOF"},
		{strings.NewReader("muster"), "unexpected EOF"},
		{iotest.ErrReader(errors.New("cannot decrypt")), "cannot decrypt"},
	} {
		if err := readLog(c.content, func(*raft.Log) error { return nil }); err == nil || err.Error() != c.want {
			t.Errorf("%v, want %s", err, c.want)
		}
	}
}
