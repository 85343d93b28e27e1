package converge

import (
	"fmt"
	"strings"
	"testing"
)

func TestUserIDs(t *testing.T) {
	for entries, want := range map[string]string{
		"a:999 denied a:999 b:998 denied":  "[] 997",
		"muster:995 muster:995 muster:994": "[995 994] 999",
	} {
		if ids, free := userIDs(strings.Fields(entries), "muster"); fmt.Sprint(ids, " ", free) != want {
			t.Errorf("%s: %v %s, want %s", entries, ids, free, want)
		}
	}
}
