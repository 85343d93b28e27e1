package actual

import "time"

// Restoring is what a host remembers of a restore until the restored cluster
// is verified.
type Restoring struct {
	// Snapshot is the checksum of the snapshot, in hexadecimal. Saved is that of
	// the one it was made of by bumping its revision, Bump by how much.
	Snapshot string `json:"snapshot"`
	Saved    string `json:"saved,omitempty"`
	Bump     int64  `json:"bump,omitempty"`
	// ID gives the restored cluster an ID of its own; the same on every host.
	ID string `json:"id,omitempty"`
	// Begun is when the first run began it.
	Begun time.Time `json:"begun"`
	// Aside is where the data that was there before is kept; empty when there
	// was none.
	Aside string `json:"aside,omitempty"`
	// Moved says that it is there already: what the data directory holds now
	// comes from the snapshot.
	Moved bool `json:"moved,omitempty"`
	// Adopts says that the snapshot is of an etcd that is taken over.
	Adopts bool `json:"adopts,omitempty"`
	// Recovers says that it is of the data that is replaced.
	Recovers bool `json:"recovers,omitempty"`
	// ChangesServer says that apply has begun such a restore, and resumes it.
	ChangesServer bool `json:"changesServer,omitempty"`
	// File is the snapshot on the workstation, and Request identifies what was asked for.
	File    string `json:"file,omitempty"`
	Request string `json:"request,omitempty"`
	// Replaces is as in Record.
	Replaces string `json:"replaces,omitempty"`
	// Before is the snapshot of the replaced state on the workstation; empty for none.
	Before string `json:"before,omitempty"`
	// Prepared says that the hosts build their stores from Saved before the members stop. Snapshot then
	// only identifies Saved and Bump.
	Prepared bool `json:"prepared,omitempty"`
	// Unsaved names a host with the replaced history, until that is saved from the data in Aside.
	Unsaved string `json:"unsaved,omitempty"`
	// NewCA says that the restore has created the CA.
	NewCA bool `json:"newCA,omitempty"`

	// Members is the initial cluster of the new members. Releases up to 0.8.0 record neither it nor the following fields.
	Members string `json:"members,omitempty"`
	// Back is where the data of the last cluster that has served is kept. It differs from Aside if this
	// restore has followed an interrupted one.
	Back string `json:"back,omitempty"`
	// Served says that this cluster had a quorum when the restore began.
	Served bool `json:"served,omitempty"`
	// Aborting says that restore --abort has begun to bring that cluster back.
	Aborting bool `json:"aborting,omitempty"`
}

// Of says whether the host is being restored from this snapshot.
func (r Restoring) Of(snapshot string) bool { return r.Snapshot == snapshot && snapshot != "" }

func parseRestoring(line string) (Restoring, error) {
	return parse[Restoring](line, "restore.json", "record of a restore", "no restore is in progress")
}
