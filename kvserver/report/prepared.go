package report

// ProgressVariable makes musterd's commands prepare, salvage and archive log their progress, if it is 1.
const ProgressVariable = "MUSTER_PROGRESS"

// Snapshot is the output of musterd prepare --excerpt. The fields are those of etcdutl snapshot status.
type Snapshot struct {
	// SHA256 is the checksum at the end of the file.
	SHA256         string `json:"sha256"`
	Size           int64  `json:"size"`
	Revision       int64  `json:"revision"`
	Keys           int    `json:"keys"`
	Hash           string `json:"hash"`
	StorageVersion string `json:"storageVersion,omitempty"`
}

// Prepared is the last line of the output of musterd prepare: what the new store has.
type Prepared struct {
	Format   int   `json:"format"`
	Revision int64 `json:"revision"`
	Keys     int64 `json:"keys"`
	// Hash is that of the keys and their history.
	Hash uint32 `json:"hash"`
}
