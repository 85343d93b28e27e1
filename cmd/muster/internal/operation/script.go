package operation

import (
	"os"
	"strings"

	"muster/provision"
)

// scriptInEnvironment returns the script of muster kubeadm that has started this command, if any.
func scriptInEnvironment() provision.Script {
	id, name, _ := strings.Cut(os.Getenv("MUSTER_SCRIPT"), " ")
	return provision.Script{ID: id, Name: name, Ends: os.Getenv("MUSTER_SCRIPT_ENDS") != ""}
}
