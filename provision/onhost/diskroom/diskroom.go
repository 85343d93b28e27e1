// Package diskroom decides how much of a disk the scheduled snapshots may take. musterctl follows these rules
// when it saves one, and muster foresees their result.
package diskroom

import (
	"regexp"
	"strconv"
	"strings"

	"muster/provision/base/section"
)

// DefaultPercent is the share of their disk that a host keeps free by deleting older snapshots.
const DefaultPercent = 20

// Disk is a file system. Used and Free together lack the blocks that are reserved for root.
type Disk struct {
	Source, Mount    string
	Size, Used, Free int64
}

// Is also recognises a file system below another mount point.
func (d Disk) Is(other Disk) bool { return d.Source == other.Source && d.Size == other.Size }

var dfLine = regexp.MustCompile(`^(\S.*?) +(\d{1,15}) +(\d{1,15}) +(\d{1,15}) +\S+ +(/.*)$`)

// ParseDisks reads the output of df -Pk, which has a line for each argument. A file system without numbers is the zero Disk.
func ParseDisks(output string) []Disk { return parseDf(output, 1<<10) }

// ParseInodes reads the output of df -Pi. Size, Used and Free count inodes. Some file systems, such as btrfs, have no Size.
func ParseInodes(output string) []Disk { return parseDf(output, 1) }

func parseDf(output string, unit int64) (all []Disk) {
	number := func(text string) int64 {
		n, _ := strconv.ParseInt(text, 10, 64) // it has at most 15 digits
		return n * unit
	}
	_, rows, _ := strings.Cut(output, "\n")
	for row := range strings.Lines(rows) {
		var d Disk
		if fields := dfLine.FindStringSubmatch(strings.TrimSuffix(row, "\n")); fields != nil {
			d = Disk{Source: fields[1], Size: number(fields[2]), Used: number(fields[3]), Free: number(fields[4]), Mount: fields[5]}
		}
		all = append(all, d)
	}
	return all
}

// diskIn returns the first file system in the output of df -Pk, or the zero Disk.
func diskIn(s section.Section) Disk { return append(ParseDisks(s.Output), Disk{})[0] }

// Reserve returns the bytes that any snapshot leaves free: 1 GiB, or a quarter of a small disk.
func (d Disk) Reserve() int64 { return min(1<<30, d.Size/4) }

// Floor returns the bytes that a new snapshot has to leave free. evictsBelow is the limit of a kubelet, or 0.
func (d Disk) Floor(evictsBelow int64) int64 { return max(d.Reserve(), evictsBelow) }

// Target returns the free bytes for which a host deletes older snapshots. Above the limit of a kubelet, that includes a twentieth
// of the disk for the images and logs of the pods. It stops no new snapshot, because a kubelet lets images take 80 to 85% of a disk.
func (d Disk) Target(percent int, evictsBelow int64) int64 {
	share := (d.Used + d.Free) / 100 * int64(percent)
	if evictsBelow > 0 {
		return max(share, evictsBelow+d.Size/20)
	}
	return share
}

// Room is the place of the scheduled snapshots of a cluster.
type Room struct {
	// Free is the space on the disk, and Floor what has to stay of it.
	Free, Floor int64
	// Reserve is that of the disk if it also has the data of the member, and otherwise 0.
	Reserve int64 `json:",omitzero"`
	// Encrypted snapshots are copies of a plain one, so both exist for a moment.
	Encrypted bool `json:",omitzero"`
}

// MustStay returns the space that has to be free after a snapshot of a size. Beside the data,
// the member must be able to receive its store again.
func (r Room) MustStay(size int64) int64 {
	if r.Reserve > 0 {
		return max(r.Floor, r.Reserve+size)
	}
	return r.Floor
}

// Fitting returns how many snapshots of a size there is room for, if the present ones take some bytes.
// Beside the data they also take no more space than they leave, unless there are only two.
func (r Room) Fitting(size, present int64) int64 {
	room := r.Free + present
	if r.Encrypted {
		room -= size
	}
	usable := room - r.MustStay(size)
	if r.Reserve > 0 {
		usable = min(usable, max(room/2, 2*size))
	}
	return max(usable, 0) / max(size, 1)
}
