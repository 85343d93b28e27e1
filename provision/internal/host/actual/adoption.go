package actual

// Adoption is what a host remembers of the etcd that was there before muster
// took it over: how it is started again, and how far the taking over has come.
type Adoption struct {
	Installer string `json:"installer"`
	// Unit ran the old member, or the kubelet did, by the manifest that is at
	// Kept now and was at Manifest.
	Unit     string `json:"unit,omitempty"`
	Manifest string `json:"manifest,omitempty"`
	Kept     string `json:"kept,omitempty"`
	// DataDir is the old member's and Owner whom it belonged to, USER:GROUP.
	DataDir string `json:"dataDir"`
	Owner   string `json:"owner"`
	// InPlace says that the new member uses that data. Otherwise it
	// began with the snapshot of that checksum, in hexadecimal, at Revision.
	InPlace  bool   `json:"inPlace,omitempty"`
	Snapshot string `json:"snapshot,omitempty"`
	Revision int64  `json:"revision,omitempty"`
	// Done says that the new member has proved itself.
	Done bool `json:"done,omitempty"`
	// Member is the old member's name, and Version that of its server.
	Member  string `json:"name,omitempty"`
	Version string `json:"version,omitempty"`
	// Returning is the checksum of the snapshot with which the old member goes
	// on when it is given back, in hexadecimal; Returned says that it has it.
	Returning string `json:"returning,omitempty"`
	Returned  bool   `json:"returned,omitempty"`
	// ReturnMembers is the initial cluster of the old members. It is recorded before the return blocks writes.
	ReturnMembers string `json:"returnMembers,omitempty"`

	// Releases up to 0.4.0 record none of the following fields.

	// ClientURL is where the host reaches the old member, and PeerURL is that in the member list.
	ClientURL string `json:"clientURL,omitempty"`
	PeerURL   string `json:"peerURL,omitempty"`
	WALDir    string `json:"walDir,omitempty"`
	Program   string `json:"program,omitempty"`
	// CA, Cert, ClientCert and ClientKey are the paths of the CA of its clients, of its own
	// certificate, and of a pair that it accepts. ClientNames are those of which a client needs one.
	CA          string `json:"ca,omitempty"`
	Cert        string `json:"cert,omitempty"`
	ClientCert  string `json:"clientCert,omitempty"`
	ClientKey   string `json:"clientKey,omitempty"`
	ClientNames string `json:"clientNames,omitempty"`
	// NoCertUsers says that it takes no user from a client certificate.
	NoCertUsers bool `json:"noCertUsers,omitempty"`
	// SharedCA is the fingerprint of the CA if that is also the CA of Kubernetes.
	SharedCA string `json:"sharedCA,omitempty"`
}

// Begun says that the host's old member was stopped, or is about to be, and
// the new one has not proved itself.
func (a Adoption) Begun() bool { return a != (Adoption{}) && !a.Done }

func parseAdoption(line string) (Adoption, error) {
	return parse[Adoption](line, "adopted.json", "record of an adoption", "no adoption is in progress")
}
