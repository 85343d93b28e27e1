package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"muster/provision/internal/workstation"
)

// FailedRead is a reading that has failed. It proves neither health nor damage.
type FailedRead struct {
	// Where is a machine, or Cluster. Topic is the tag check of the reading.
	Where, Topic string
	Err          error

	// subject is the reading itself.
	subject subject
}

// subject is TYPE.FIELD of a reading.
type subject string

// The readings whose failure means more than a warning, or has a finding of its own.
const (
	hostFacts       subject = "Host.Facts"
	hostClone       subject = "Host.Clone"
	hostSettings    subject = "Host.Settings"
	hostEnvironment subject = "Host.Environment"
	hostData        subject = "Host.Data"
	hostSnapshots   subject = "Host.Scheduled"
	hostBackupDir   subject = "Host.BackupDir"
	snapshotTimer   subject = "Host.SnapshotLog"
	memberStatus    subject = "Host.Member"
	memberOwnRoute  subject = "Host.OwnRoute"
	memberMetrics   subject = "Host.Metrics"
	memberHistory   subject = "Host.History"
	memberCondition subject = "Host.Condition"
	memberReady     subject = "Host.Ready"
	memberHash      subject = "Host.Hash"
	memberStart     subject = "Host.StartCheck"
	kubeAPIServer   subject = "APIServerHost.APIServers"
	kubernetesUse   subject = "Evidence.Use"
	certificateDir  subject = "Evidence.Certificates"
	exportedCerts   subject = "Evidence.Exports"
	stateFile       subject = "Evidence.Ledger"
	localSnapshots  subject = "Evidence.Snapshots"
	backupStore     subject = "Evidence.Store"
	formerMachines  subject = "Evidence.Original"
	unlistedMember  subject = "UnlistedMember.Led"
	formerMember    subject = "FormerMember.Runs"
)

func (r FailedRead) is(subjects ...subject) bool { return slices.Contains(subjects, r.subject) }

func (r FailedRead) isOfMetricsPort() bool {
	return r.is(memberMetrics, memberHistory, memberCondition)
}

func (c *cluster) failedReads(subjects ...subject) []FailedRead {
	return only(c.failed, func(r FailedRead) bool { return r.is(subjects...) })
}

func (r FailedRead) String() string {
	if r.Where == Cluster {
		return r.cause()
	}
	return r.Where + ": " + r.cause()
}

func (r FailedRead) cause() string { return fmt.Sprintf("%s cannot be read: %v", r.Topic, r.Err) }

// FailedReads returns all readings that have failed. It follows from the fields of the evidence, so no new one can be forgotten.
func (e Evidence) FailedReads() (all []FailedRead) {
	for i := range e.Hosts {
		h := &e.Hosts[i]
		for _, r := range failedIn(h.Name, h) {
			// The metrics port of a member that is known to be down is no further news.
			if isDown := h.Member.Absent() && !h.Serves() && !h.Unanswered(); !isDown || !r.isOfMetricsPort() {
				all = append(all, r)
			}
		}
		for _, topic := range slices.Sorted(maps.Keys(h.FailedChecks)) {
			all = append(all, FailedRead{Where: h.Name, Topic: topic, Err: h.FailedChecks[topic].Err()})
		}
	}
	for i := range e.APIServerHosts {
		all = append(all, failedIn(e.APIServerHosts[i].Name, &e.APIServerHosts[i])...)
	}
	if !e.Ledger.Is(func(l workstation.Ledger) bool { return l.Kubernetes.Created != 0 }) { // there is nothing to compare it with
		e.KubeIdentity = Reading[KubeIdentity]{}
	}
	all = append(all, failedIn(Cluster, &e)...)
	for _, m := range e.Unlisted {
		if with := e.contactWith(m.ID); !with.heard && with.silent == 0 { // otherwise the leader has the answer
			all = append(all, failedIn(Cluster, &m)...)
		}
	}
	for _, m := range e.Former {
		all = append(all, failedIn(Cluster, &m)...)
	}
	return all
}

// failedIn returns the failed readings among the fields of a struct, except those with the topic "-".
func failedIn[T any](where string, readings *T) (all []FailedRead) {
	v := reflect.ValueOf(readings).Elem()
	for i := range v.NumField() {
		r, isReading := v.Field(i).Addr().Interface().(interface{ Err() error })
		if !isReading || r.Err() == nil {
			continue
		}
		field := v.Type().Field(i)
		if topic := cmp.Or(field.Tag.Get("check"), field.Name); topic != "-" {
			all = append(all, FailedRead{Where: where, Topic: topic, Err: r.Err(), subject: subject(v.Type().Name() + "." + field.Name)})
		}
	}
	return all
}
