package backup

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/cmd/muster/internal/backups"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/textfmt"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/archive"
	"muster/provision/inventory"
)

// chooseHistory shows the histories that could be meant, and asks for one.
func (o *restoreOptions) chooseHistory(ctx context.Context, cluster *inventory.Cluster, states []provision.ArchivedState) (int, error) {
	if err := o.io.Print.Notice(map[string]any{"time": time.Now(), "kind": "histories", "histories": states},
		output.Textf("%s", historiesText(cluster, states))); err != nil {
		return 0, err
	}
	if o.io.Format == output.JSON || !o.prompt.CanPrompt() {
		var choices []string
		for _, s := range states {
			choices = append(choices, fmt.Sprintf("--history %s (%s)", s.History, keysOf(s)))
		}
		return 0, usage.Error(fmt.Errorf("the backup has %d timelines that could be meant", len(states)), "pass "+strings.Join(choices, " or "))
	}
	text, err := o.prompt.ReadLine(ctx, "Type the number or the ID of the timeline to restore: ")
	if err != nil {
		return 0, err
	}
	var meant []int
	for i, s := range states {
		if text == strconv.Itoa(i+1) || text == archive.ShortID(s.History) || text == s.History {
			meant = append(meant, i)
		}
	}
	if len(meant) != 1 {
		return 0, errors.New("no timeline was chosen; nothing was changed")
	}
	return meant[0], nil
}

func historiesText(cluster *inventory.Cluster, states []provision.ArchivedState) string {
	var b strings.Builder
	b.WriteString("the backup has several timelines, and none of them is known to replace the others:\n")
	for i, s := range states {
		last := archive.Span{Cluster: s.Cluster, History: s.History}
		if len(s.Spans) > 0 {
			last = s.Spans[len(s.Spans)-1]
		}
		fmt.Fprintf(&b, "  %d  %s: last write %s, revision %d, %s\n", i+1, backups.HistoryTitle(cluster, last),
			s.Time.Add(time.Second-1).Local().Format(backups.TimeFormat), s.Revision, keysOf(s))
	}
	return b.String()
}

func keysOf(s provision.ArchivedState) string {
	if s.Problem != "" {
		return s.Problem
	}
	return textfmt.Count(s.Keys, "key")
}
