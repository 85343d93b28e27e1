package preflight

import (
	"errors"
	"fmt"
	"time"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/phase"
)

// Record compares what the host remembers of its cluster with the inventory.
func Record(e *Exam) error {
	record, cluster := e.Facts.Record, e.run.Cluster
	if record == (actual.Record{}) {
		return nil
	}
	if m := e.owner.Mismatch(e.Name, e.Facts); m != nil {
		e.coded(diagnosis.OtherCluster, m.Text, m.Hint)
		return nil
	}
	switch {
	case e.owner.Trusts(e.Facts), record.Reclaimed(): // a host may have missed a rotation
	case len(e.trusted) == 0:
		e.coded(diagnosis.PKIMissing, fmt.Sprintf("the CA that this host trusts (SHA-256 %.16s...) is not in %s, which is empty", record.CA, cluster.PKI.Dir),
			"restore that directory, set pki.dir to the directory that has the CA, or run muster certs recover")
	default:
		e.coded(diagnosis.PKIOutdated, fmt.Sprintf("this host trusts a different CA (SHA-256 %.16s...) than the one in %s (%.16s...)", record.CA, cluster.PKI.Dir, e.trusted[0]),
			"set pki.dir to the directory that this cluster was created with")
	}
	return nil
}

// OwnData is UnclaimedData and DataLink.
func OwnData(e *Exam) error { return errors.Join(UnclaimedData(e), DataLink(e)) }

// UnclaimedData refuses data of which no record says that it belongs to the cluster.
func UnclaimedData(e *Exam) error {
	if e.Facts.Data == actual.DataFilled && e.Facts.Record == (actual.Record{}) {
		f := diagnosis.UnclaimedData(e.Name, e.Want.Member.DataDir)
		f.Remedy = "move it away if it is not needed, or set another dataDir"
		e.Found(f)
	}
	return nil
}

// DataLink refuses a data directory that is a symbolic link.
func DataLink(e *Exam) error {
	if e.Facts.Data == actual.DataLink {
		e.Problem(e.Want.Member.DataDir+" is a symbolic link", "set dataDir to the real directory")
	}
	return nil
}

// Returning refuses to continue while adopt --undo is unfinished.
func Returning(e *Exam) error {
	if e.Facts.Adoption.Returning != "" {
		e.coded(diagnosis.Interrupted, "the return to the old etcd on this host was interrupted", "run muster adopt --undo again")
	}
	return nil
}

// Resumable refuses to continue a restore whose record lacks what is needed to decide how far it has come.
func Resumable(e *Exam) error {
	r := e.Facts.Restoring
	if r.Snapshot != "" && r.Members == "" && !collector.TargetOf(e.run).Phase().IsOutdated(e.Facts) {
		e.coded(diagnosis.Interrupted, "a restore that muster 0.8.0 or earlier has begun on this host is unfinished",
			"finish it, or give it up, with muster 0.10.0")
	}
	return nil
}

// Interrupted refuses to continue while an adoption or a restore is in the middle of its switch.
func Interrupted(e *Exam) error {
	r := e.Facts.Restoring
	if r == (actual.Restoring{}) && e.Facts.Adoption == (actual.Adoption{}) {
		return nil
	}
	switch state := collector.TargetOf(e.run).Phase(); {
	case !state.Blocks():
		return Resumable(e)
	case state.Operation == phase.Return:
		return Returning(e)
	case state.Operation == phase.Adoption:
		e.coded(diagnosis.Interrupted, "the adoption of the etcd on this host was interrupted", "run muster adopt again, or muster adopt --undo")
	case r.Of(state.Record.Snapshot):
		e.coded(diagnosis.Interrupted, fmt.Sprintf("a restore that started at %s was interrupted", r.Begun.Format(time.RFC3339)),
			diagnosis.UnfinishedRestoreFix(state.CanAbort, state.Record.Aborting))
	}
	return nil
}
