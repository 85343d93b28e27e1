package etcdclient

// Access is how to connect to a member. muster sends it to musterctl backup on a host.
type Access struct {
	CA           []byte `json:"ca"`
	Cert         []byte `json:"cert"`
	Key          []byte `json:"key"`
	RootPassword string `json:"rootPassword,omitempty"`
}
