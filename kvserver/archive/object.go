package archive

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// object is one object of the archive, as its name describes it.
type object struct {
	name string
	// cluster is the name of the series.
	cluster string
	// first and last are the entries of the raft log in it, and term that of last. A snapshot
	// has everything up to last.
	first, last, term uint64
	snapshot          bool
	// plain reports that it is not compressed.
	plain bool
	time  time.Time
	// size is that in the store. sized is false if the list has not told it.
	size  int64
	sized bool
	// unreadable is set when its content has turned out to be damaged or missing.
	unreadable bool
}

const (
	snapshotSuffix  = ".db.zst"
	logSuffix       = ".zst"
	encryptedSuffix = ".age"
)

func snapshotName(cluster string, index, term uint64, at time.Time) string {
	return fmt.Sprintf("%s/snapshot-%020d-%d-%d%s", cluster, index, term, nanoseconds(at), snapshotSuffix)
}

func logName(cluster string, first, last, term uint64, at time.Time) string {
	return fmt.Sprintf("%s-%020d-%d-%d%s", logPrefix(cluster, first), last, term, nanoseconds(at), logSuffix)
}

func logPrefix(series string, first uint64) string { return fmt.Sprintf("%s/log-%020d", series, first) }

const (
	pagePrefix     = "/sums-"
	unusablePrefix = "/unusable-"
)

func pageName(series string, last uint64) string {
	return fmt.Sprintf("%s%s%020d.json.zst", series, pagePrefix, last)
}

// unusableName is the name of the mark for an object whose checksum is wrong.
func unusableName(name string) string { return strings.Replace(name, "/", unusablePrefix, 1) }

var ownName = regexp.MustCompile(`^[0-9a-f.]+/(?:(?:unusable-)?(?:snapshot|log)-[\d-]+(?:\.db)?\.zst(?:\.age)?|` +
	`verified-\d+|thinned-[\d-]+|(?:head|sums-\d+)\.json\.zst)$`)

// isOwnName reports whether members write objects with such a name. The place may have others.
func isOwnName(name string) bool { return ownName.MatchString(name) }

func branchName(cluster string, number uint64) string { return fmt.Sprintf("%s.%d", cluster, number) }

var seriesName = regexp.MustCompile(`^[0-9a-f]+(?:\.\d+)?$`)

var objectName = regexp.MustCompile(`^([0-9a-f]+(?:\.\d+)?)/(snapshot|log)-(?:(\d{20})-)?(\d{20})-(\d+)-(\d+)(\.db)?\.zst(\.age)?$`)

// parseObject returns false for an object that is not part of an archive.
func parseObject(name string) (object, bool) {
	m := objectName.FindStringSubmatch(name)
	if m == nil || (m[2] == "snapshot") != (m[7] != "" && m[3] == "") {
		return object{}, false
	}
	o := object{name: name, cluster: m[1], snapshot: m[2] == "snapshot"}
	first, err1 := strconv.ParseUint(cmp.Or(m[3], "0"), 10, 64)
	last, err2 := strconv.ParseUint(m[4], 10, 64)
	term, err3 := strconv.ParseUint(m[5], 10, 64)
	nanoseconds, err4 := strconv.ParseInt(m[6], 10, 64)
	o.first, o.last, o.term, o.time = first, last, term, time.Unix(0, nanoseconds)
	return o, errors.Join(err1, err2, err3, err4) == nil
}

func (o object) when() time.Time { return o.time }

func (o object) encrypted() bool { return strings.HasSuffix(o.name, encryptedSuffix) }

// parseObjects returns the usable objects of an archive, in the order of the log.
func parseObjects(names []string) []object {
	marks := map[string]bool{}
	for _, name := range names {
		if strings.Contains(name, unusablePrefix) {
			marks[name] = true
		}
	}
	var objects []object
	for _, name := range names {
		if o, ok := parseObject(name); ok && !marks[unusableName(name)] {
			objects = append(objects, o)
		}
	}
	slices.SortFunc(objects, func(a, b object) int {
		return cmp.Or(cmp.Compare(a.cluster, b.cluster), cmp.Compare(a.last, b.last), cmp.Compare(a.first, b.first), a.time.Compare(b.time))
	})
	return objects
}
