package replica

import (
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestFormatsOfRaftAreFilledIn(t *testing.T) {
	var logged lines
	hashicorpLogger("raft", logged.logger()).Error("failed to receive whole snapshot", "received", hclog.Fmt("%d / %d", 3, 20))
	if !logged.contain(`received="3 / 20"`) {
		t.Errorf("logged %s", logged.text.String())
	}
}
