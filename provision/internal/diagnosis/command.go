package diagnosis

import (
	"fmt"
	"net"
	"strings"
)

// Verb is a command of muster without its arguments. It is also the name of the running operation.
type Verb string

// The commands that findings name.
const (
	Adopt          Verb = "adopt"
	Apply          Verb = "apply"
	BackupHistory  Verb = "backup history"
	BackupList     Verb = "backup list"
	Ctl            Verb = "ctl"
	Doctor         Verb = "doctor"
	Exec           Verb = "exec"
	KubeadmInit    Verb = "kubeadm init"
	KubeadmJoin    Verb = "kubeadm join"
	KubeadmUpgrade Verb = "kubeadm upgrade"
	Logs           Verb = "logs"
	Plan           Verb = "plan"
	Recover        Verb = "recover"
	RemoveHost     Verb = "remove"
	Replace        Verb = "replace"
	Restore        Verb = "restore"
	Status         Verb = "status"
	Monitoring     Verb = "monitoring"
	ExportCerts    Verb = "certs export"
	RecoverCerts   Verb = "certs recover"
	RenewCerts     Verb = "certs renew"
	RequestCerts   Verb = "certs csr"
	RotateCA       Verb = "certs rotate-ca"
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

func onHost(name, script string) Command { return Command{Exec, name + " -- " + script} }

var (
	status = Command{Verb: Status}
	apply  = Command{Verb: Apply}
	// The client takes one endpoint after the other, but goes on to the next one when its timeout ends.
	defrag = Command{Ctl, "-- defrag --command-timeout=30m"}
	disarm = Command{Ctl, "-- alarm disarm"}
)

// OpenPort says how to open the port of an address on a host.
func OpenPort(host, address string) string {
	_, port, _ := net.SplitHostPort(address) // the inventory has checked it
	return fmt.Sprintf("allow TCP connections to %[2]s: on %[1]s run `firewall-cmd --permanent --add-port=%[3]s/tcp && firewall-cmd --reload` (firewalld) "+
		"or `ufw allow %[3]s/tcp`; also check firewalls between the machines, and internalAddress in the inventory", host, address, port)
}
