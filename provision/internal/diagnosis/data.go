package diagnosis

import (
	"cmp"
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

func (f Facts) memberFile() (file report.MemberFile, err error) {
	if f.MemberFile != "" {
		err = json.Unmarshal([]byte(f.MemberFile), &file)
	}
	return file, err
}

func (h examinedHost) hasIntactData() bool { return h.data.state == intact }

// WasRemoved reports whether the data of a host is that of a member that was removed from the cluster.
func (f Facts) WasRemoved() bool {
	file, err := f.memberFile()
	return err == nil && file.Removed
}

// dataOf judges the data directory by the readings of its own host.
func dataOf(h examinedHost) data {
	switch {
	case h.MissingMount != "" && !h.Serves(), h.Unprivileged && !h.Serves():
		return data{}
	case h.Unprivileged:
		return data{state: intact}
	case h.Unfinished.Lost:
		return data{state: foreign, cause: "this host was away in the middle of a restore, and the cluster has gone on without it"}
	case !h.HasData && h.ClusterID != "" && h.Serves():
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
	case h.damageAtStart() != "" && h.Serves():
		return data{state: emptied, cause: "the member runs, but would not start again: " + h.damageAtStart()}
	case h.damageAtStart() != "":
		return data{state: damaged, cause: h.damageAtStart()}
	case h.Inspected() != nil && h.Inspected().Problem != "" && !h.Serves():
		return data{state: damaged, cause: h.Inspected().Problem}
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

var stoppedWithError = regexp.MustCompile(`\bstopped\b.*\berror\b`)

// isExit recognizes the line with which a member ends, on standard error or in its log. Many rules ask for each line, and
// one regular expression for all these texts takes half of the time of a diagnosis.
func isExit(line string) bool {
	bySystemd := strings.Contains(line, "Failed at step ") || strings.Contains(line, "killed by the OOM killer")
	return bySystemd || strings.HasPrefix(line, "error: ") || (strings.Contains(line, "stopped") && stoppedWithError.MatchString(line))
}

// exitLine returns why a member has ended, unless a person has stopped it or it has run well since.
func exitLine(h examinedHost) string {
	log, ok := h.Log.Get()
	if !ok || h.UnitState == "inactive" || h.Serves() {
		return ""
	}
	if log.Run.End != "" && log.Run.Quote.Line != "" {
		return log.Run.Quote.Line
	}
	for _, line := range slices.Backward(log.Lines) {
		waits := strings.Contains(line, "waiting for a quorum") || strings.Contains(line, "waiting for the snapshot")
		if strings.Contains(line, "ready to serve client requests") || h.Running && waits {
			return ""
		}
		if isExit(line) {
			return line
		}
	}
	return ""
}

// dataInCluster is dataOf for a member that may not serve because the others are in another cluster, or have removed it.
func dataInCluster(c *cluster, h examinedHost) data {
	if at := slices.IndexFunc(c.apart, func(other host) bool { return other.Name == h.Name }); at >= 0 {
		return data{state: foreign, cause: "it serves another cluster, " + c.apart[at].AnsweredCluster()}
	}
	own := dataOf(h)
	file, _ := h.memberFile() // dataOf reports a damaged one
	own.cluster = cmp.Or(file.Cluster, h.ClusterID)
	if own.state != intact || h.Serves() || h.ClusterID == "" {
		return own
	}
	current := ""
	if at := slices.IndexFunc(c.hosts, host.Serves); at >= 0 {
		current = c.hosts[at].recordedCluster()
	}
	isListed := slices.ContainsFunc(c.voters, func(v Voter) bool { return v.Name == h.Name || v.PeerURL == h.PeerURL })
	switch {
	case current == "":
	case h.ClusterID != current:
		cause := fmt.Sprintf("this host belongs to cluster %s, but the members that serve are in cluster %s", h.ClusterID, current)
		return data{state: foreign, cause: cause}
	case c.listed && !isListed && h.MemberID != "": // it was away, so its data does not say so
		return data{state: foreign, cause: fmt.Sprintf("%s has the data of member %s, which was removed from the cluster", h.DataDir, h.MemberID)}
	}
	return own
}

// needsReplacement reports whether a host needs a new member in place of one that is lost.
func (c *cluster) needsReplacement(h examinedHost) bool {
	if h.data.state != bare {
		return h.data.lost()
	}
	v, listed := c.voter(h.Name)
	wasRestored := listed && len(switched(c)) > 0 && h.Unfinished.Finish.Verb == ""
	return v.Started || wasRestored
}

func lostMembers(c *cluster) (found Findings) {
	lost := only(c.examined, func(h examinedHost) bool {
		// The findings about these have their own commands.
		isApart := slices.ContainsFunc(c.apart, func(other host) bool { return other.Name == h.Name })
		return c.needsReplacement(h) && !isApart && !hasLeft(c, h) && !hasWrongData(c, h.Name)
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
		found = append(found, f)
	}
	return found
}

func unmountedDisks(c *cluster) (found Findings) {
	for _, h := range only(c.examined, func(h examinedHost) bool { return h.MissingMount != "" && !h.Serves() }) {
		found = append(found, h.withDependencyError(UnmountedDisk(h.Name, h.DataDir, h.MissingMount)))
	}
	return found
}

// UnmountedDisk returns the finding about a data directory whose disk is missing.
func UnmountedDisk(name, dir, mountPoint string) Finding {
	return Finding{
		Where: name, Code: DiskUnmounted, Needs: Disk, Next: status,
		What: fmt.Sprintf("the disk of %s is not mounted at %s", dir, mountPoint), Remedy: "mount it, or a new disk if it is lost",
	}
}
