package takedown

import (
	"fmt"
	"strings"
	"time"

	"muster/cmd/muster/internal/ui/paste"
	"muster/provision"
)

// keptData collects the copies that stay after --data.
type keptData struct {
	advice paste.Completer
	all    []provision.KeptData
}

func (k *keptData) add(kept provision.KeptData) {
	kept.Delete = k.advice.Complete(kept.Delete)
	k.all = append(k.all, kept)
}

// result is the last line of the JSON output of reset and remove.
func (k *keptData) result(changes int) map[string]any {
	line := map[string]any{"time": time.Now(), "kind": "result", "changes": changes}
	if len(k.all) > 0 {
		line["kept"] = k.all
	}
	return line
}

func (k *keptData) text() string {
	var b strings.Builder
	for i, kept := range k.all {
		if i == 0 {
			b.WriteString("these copies of the data STAY; delete them before you decommission a host:\n")
		}
		fmt.Fprintf(&b, "  %s: %s (%s)\n", kept.Host, kept.Path, kept.What)
		if kept.Delete != "" {
			fmt.Fprintf(&b, "    %s\n", kept.Delete)
		}
	}
	return b.String()
}
