package disk

import (
	"errors"
	"fmt"

	"muster/kvserver/hint"
	"muster/kvserver/report"
)

// ErrDamaged is returned for a file that is not what was written.
var ErrDamaged = report.Damaged.Wrap(errors.New("the file is damaged"))

// Damaged says which file is damaged, and how to give the member a new copy of
// the data.
func Damaged(path string, cause error) error {
	return hint.Add(fmt.Errorf("%s: %w: %w", path, ErrDamaged, cause), "replace this member: run `muster replace HOST`, or run `etcdctl member remove` and `etcdctl member add` and start it with an empty data directory")
}
