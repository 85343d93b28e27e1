package engine

import (
	"strings"

	"muster/provision/internal/host/actual"
)

// The facts of a host are read once, and the steps keep them true. Only this file changes them, and
// converge while it reads them.

// MarkRead takes over what was read from the host.
func (h *Host) MarkRead(facts actual.Facts) {
	h.Facts = facts
	h.useLoopback(h.Remote, facts.Sockets)
}

// MarkStarted notes that the member runs with everything that is installed.
func (h *Host) MarkStarted() {
	h.Facts.RestartPending, h.Facts.Guard.Refuses, h.Serving = false, false, h.Want.Member
	h.useLoopback(h.Remote, nil)
}

// MarkStopped notes that the member was stopped.
func (h *Host) MarkStopped() { h.Facts.Unit.Active = "inactive" }

// MarkUnloaded notes that the member is stopped and disabled, and is about to lose its unit.
func (h *Host) MarkUnloaded() { h.Facts.Unit.Active, h.Facts.Unit.Loaded = "inactive", false }

// MarkRestarts notes how often systemd or the kubelet has restarted the member so far.
func (h *Host) MarkRestarts(count int) { h.Facts.Unit.Restarts = count }

// MarkRestartDue notes whether this run has to restart the member.
func (h *Host) MarkRestartDue(due bool) { h.Facts.RestartPending = due }

// MarkData notes that the data directory was created or moved aside.
func (h *Host) MarkData(state actual.DataState) { h.Facts.Data = state }

// MarkDataMoved notes that the data is in its new directory, and which directories are left elsewhere.
func (h *Host) MarkDataMoved(left []string) {
	h.Facts.DataUnmounted = false // the record still has the former disk
	h.Facts.Record.LeftAside += strings.Join(left, "\n") + "\n"
}

// MarkDataOpened notes that the run lets the member's user enter the path of the data.
func (h *Host) MarkDataOpened() { h.Facts.Restrictions.Data.Closed = "" }

// MarkImage notes that an image was imported.
func (h *Host) MarkImage(name string) { h.Facts.Images = append(h.Facts.Images, name) }

// MarkRecord notes what the host remembers of its cluster.
func (h *Host) MarkRecord(record actual.Record) { h.Facts.Record = record }

// MarkLastSeen notes what the host keeps for other checkouts.
func (h *Host) MarkLastSeen(seen actual.LastSeen) { h.Facts.LastSeen = seen }

// MarkRestoring notes how far a restore has come.
func (h *Host) MarkRestoring(state actual.Restoring) { h.Facts.Restoring = state }

// MarkAdoption notes how far an adoption has come.
func (h *Host) MarkAdoption(state actual.Adoption) { h.Facts.Adoption = state }
