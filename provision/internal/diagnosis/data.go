package diagnosis

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"muster/kvserver/report"
)

// state is what the data directory of a host is good for.
type state int

const (
	unknown state = iota // the host or its disk is not there
	bare                 // the host has never had a member
	intact
	emptied
	damaged
	foreign  // of another member, a removed one, or a replaced cluster
	diverged // with writes that the cluster may lack
)

type data struct {
	state state
	cause string
	// fork is set for diverged.
	fork *report.Divergence
	// cluster is the ID of the cluster that the data belongs to.
	cluster string
	// clone reports foreign data that is a copy of another member of this cluster.
	clone bool
}

// lost reports whether the member cannot run with this data.
func (d data) lost() bool { return d.state >= emptied }

func (h Host) memberFile() (file report.MemberFile, err error) {
	if h.MemberFile != "" {
		err = json.Unmarshal([]byte(h.MemberFile), &file)
	}
	return file, err
}

// WasRemoved reports whether the data of a host is that of a member that was removed from the cluster.
func (h Host) WasRemoved() bool {
	file, err := h.memberFile()
	return err == nil && file.Removed
}

func dataOf(h Host) data {
	switch {
	case h.Unreachable != "", h.MissingMount != "" && !h.Member.Serves, h.Unprivileged && !h.Member.Serves:
		return data{}
	case h.Unprivileged:
		return data{state: intact}
	case h.Unfinished.Lost:
		return data{state: foreign, cause: "this host was away in the middle of a restore, and the cluster has gone on without it"}
	case !h.HasData && h.ClusterID != "" && h.Member.Serves:
		return data{state: emptied, cause: fmt.Sprintf("%s is empty, and member %s has its data only until it is stopped", h.DataDir, h.MemberID)}
	case !h.HasData && h.ClusterID != "":
		return data{state: emptied, cause: fmt.Sprintf("%s is empty, but this host was member %s", h.DataDir, h.MemberID)}
	case !h.HasData:
		return data{state: bare}
	case h.GuardRefuses:
		return data{state: emptied, cause: fmt.Sprintf("files of member %s were deleted from %s", h.MemberID, h.DataDir)}
	}
	file, err := h.memberFile()
	if err != nil {
		return data{state: damaged, cause: "member.json in " + h.DataDir + " cannot be read"}
	}
	// The log says whether the checksum of the file is right, so it comes before the content.
	if line := exitLine(h); showsDamage(line) {
		return data{state: damaged, cause: line}
	}
	switch {
	case file.Diverged != nil:
		return data{state: diverged, cause: "the history of this member differs from that of the cluster", fork: file.Diverged}
	case file.Name != "" && file.Name != h.Name:
		clone := !file.Replaced && !file.Removed && file.Cluster == h.ClusterID
		return data{state: foreign, clone: clone, cause: fmt.Sprintf("%s has a copy of the data of %s", h.DataDir, file.Name)}
	case file.Replaced:
		return data{state: foreign, cause: fmt.Sprintf("%s has the data of cluster %s, which a restore has replaced", h.DataDir, file.Cluster)}
	case file.Removed:
		return data{state: foreign, cause: fmt.Sprintf("%s has the data of member %s, which was removed from the cluster", h.DataDir, file.Member)}
	case file.Cluster != "" && h.ClusterID != "" && file.Cluster != h.ClusterID:
		return data{state: foreign, cause: fmt.Sprintf("%s has data of cluster %s, but this host belongs to cluster %s", h.DataDir, file.Cluster, h.ClusterID)}
	case report.ReasonIn(exitLine(h)) == report.Emptied:
		return data{state: emptied, cause: h.DataDir + " was emptied, and the other members refuse this one"}
	case h.damageAtStart() != "" && h.Member.Serves:
		return data{state: emptied, cause: "the member runs, but would not start again: " + h.damageAtStart()}
	case h.damageAtStart() != "":
		return data{state: damaged, cause: h.damageAtStart()}
	case h.Data != nil && h.Data.Problem != "" && !h.Member.Serves:
		return data{state: damaged, cause: h.Data.Problem}
	}
	return data{state: intact}
}

// uncodedDamage has the words of etcd for data that is of no use to its member.
var uncodedDamage = regexp.MustCompile(`object size mismatch|invalid database|checksum error|crc mismatch|\bwal: |failed to (open|read) WAL|` +
	`failed to recover v3 backend|failed to find database snapshot|raft log corrupted|has already been bootstrapped|` +
	`database file \(.*\) of the backend is missing|permanently removed from the cluster|\.wal\.broken|` +
	// bbolt panics at a wrong page, and reading beyond the end of its mapped file is a bus error.
	`Page expected to be|unexpected type/flags|invalid page type|invalid freelist page|freepages: failed|page \d+ already freed|` +
	`file size too small|signal SIGBUS`)

func showsDamage(line string) bool {
	return report.ReasonIn(line) == report.Damaged || (uncodedDamage.MatchString(line) && !ofMachine.MatchString(line))
}

// exitText is the line with which a member ends, on standard error or in its log.
var exitText = regexp.MustCompile(`^error: |\bstopped\b.*\berror\b|Failed at step |killed by the OOM killer`)

// exitLine returns why a member has ended, unless a person has stopped it or it has run well since.
func exitLine(h Host) string {
	if h.UnitState == "inactive" || h.Member.Serves {
		return ""
	}
	if h.Run.End != "" && h.Run.Quote.Line != "" {
		return h.Run.Quote.Line
	}
	for _, line := range slices.Backward(h.Log) {
		if strings.Contains(line, "ready to serve client requests") || h.Running && strings.Contains(line, "waiting for a quorum") {
			return ""
		}
		if exitText.MatchString(line) {
			return line
		}
	}
	return ""
}

// markOtherClusters finds the members that do not serve because the others are in another cluster, or have removed them.
func (d *diagnosis) markOtherClusters() {
	serving := d.serving()
	for i, h := range d.hosts {
		if len(serving) == 0 || h.data.state != intact || h.Member.Serves || h.ClusterID == "" || serving[0].ClusterID == "" {
			continue
		}
		isListed := slices.ContainsFunc(d.Voters, func(v Voter) bool { return v.Name == h.Name || v.PeerURL == h.PeerURL })
		switch {
		case h.ClusterID != serving[0].ClusterID:
			d.hosts[i].data = data{state: foreign, cause: fmt.Sprintf("this host belongs to cluster %s, but the members that serve are in cluster %s", h.ClusterID, serving[0].ClusterID)}
		case d.Listed && !isListed && h.MemberID != "": // it was away, so its data does not say so
			cause := fmt.Sprintf("%s has the data of member %s, which was removed from the cluster", h.DataDir, h.MemberID)
			d.hosts[i].data = data{state: foreign, cause: cause}
		}
	}
}

func (d *diagnosis) voter(h host) (Voter, bool) {
	if at := slices.IndexFunc(d.Voters, func(v Voter) bool { return v.Name == h.Name }); at >= 0 {
		return d.Voters[at], true
	}
	return Voter{}, false
}

// needsReplacement reports whether a host needs a new member in place of one that is lost.
func (d *diagnosis) needsReplacement(h host) bool {
	v, listed := d.voter(h)
	wasRestored := listed && len(d.switched()) > 0 && h.Unfinished.Finish.Verb == ""
	return h.data.lost() || (h.data.state == bare && (v.Started || wasRestored))
}

func (d *diagnosis) lostMembers() {
	d.removals()
	lost := d.only(func(h host) bool {
		_, named := d.found.Lost(h.Name)
		return d.needsReplacement(h) && !d.hasWrongData(h) && !named
	})
	next := Command{Replace, names(lost, " ")}
	for _, h := range lost {
		f := Finding{Where: h.Name, Code: MemberEmptied, What: h.data.cause, Next: next, Remedy: next.run() + "; a new member gets the data of the others"}
		switch h.data.state {
		case bare:
			f.What = "the cluster has a member " + h.Name + ", but this host has no data"
		case damaged:
			f.Code, f.What = MemberDamaged, "the data of this member is damaged: "+h.data.cause
		case foreign:
			f.Code = MemberForeign
		case diverged:
			f.Code, f.What = MemberForeign, h.data.cause+"; it has no write that the cluster lacks"
		}
		d.add(f)
	}
}

func (d *diagnosis) unmounted() {
	for _, h := range d.only(func(h host) bool { return h.MissingMount != "" && !h.Member.Serves }) {
		d.add(Finding{
			Where: h.Name, Code: DiskUnmounted, Needs: Disk, Next: status,
			What: fmt.Sprintf("the disk of %s is not mounted at %s", h.DataDir, h.MissingMount), Remedy: "mount it, or a new disk if it is lost",
		})
	}
}
