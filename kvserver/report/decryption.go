package report

import "time"

// Decryption says how much of a backup location an identity can decrypt.
type Decryption struct {
	// Locked of the Snapshots are encrypted only for other recipients, and so are the changes that follow those.
	Snapshots    int       `json:"snapshots"`
	Locked       int       `json:"locked"`
	NewestLocked time.Time `json:"newestLocked,omitzero"`
	// Unknown says why a snapshot could not be tried.
	Unknown string `json:"unknown,omitempty"`
}
