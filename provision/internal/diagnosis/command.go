package diagnosis

import "strings"

// Verb is a command of muster without its arguments. It is also the name of the running operation.
type Verb string

// The commands that findings name.
const (
	Adopt        Verb = "adopt"
	Apply        Verb = "apply"
	Ctl          Verb = "ctl"
	Doctor       Verb = "doctor"
	Exec         Verb = "exec"
	Logs         Verb = "logs"
	Plan         Verb = "plan"
	Recover      Verb = "recover"
	Replace      Verb = "replace"
	Restore      Verb = "restore"
	Status       Verb = "status"
	RecoverCerts Verb = "certs recover"
	RenewCerts   Verb = "certs renew"
	RequestCerts Verb = "certs csr"
	RotateCA     Verb = "certs rotate-ca"
)

// Rebuilds reports whether the command creates the cluster again.
func (v Verb) Rebuilds() bool { return v == Recover || v == Restore }

func (v Verb) changesHosts() bool {
	return v == Apply || v == Replace || v == RenewCerts || v == RotateCA || v.Rebuilds()
}

// Command is the next command of a finding. The zero Command is no command.
type Command struct {
	Verb Verb
	// Args are quoted for a shell.
	Args string `json:",omitempty"`
}

func (c Command) String() string {
	if c.Verb == "" {
		return ""
	}
	return strings.TrimSpace("muster " + string(c.Verb) + " " + c.Args)
}

// run is the fix that consists of the command.
func (c Command) run() string { return "run " + c.String() }

func onHost(h host, script string) Command { return Command{Exec, h.Name + " -- " + script} }

var (
	status = Command{Verb: Status}
	apply  = Command{Verb: Apply}
	disarm = Command{Ctl, "-- alarm disarm"}
)
