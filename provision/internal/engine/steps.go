package engine

import (
	"cmp"
	"strings"
)

// declared has the texts of a step: what people see while it runs, and what its error begins with.
type declared struct {
	activity, attempt string
	traits            trait
}

type trait int

const (
	waits trait = 1 << iota
	routine
)

// steps declares every step by its key. The key, up to a slash, is the name in JSON output: do not
// rename it. Steps that share a name differ after the slash.
var steps = map[string]declared{
	"account":                 {"creating the account", "create the user account", routine},
	"archive the old CA":      {"archiving the old CA", "archive the old CA", 0},
	"authority":               {"copying the CA key", "import the CA", 0},
	"await":                   {"waiting until members are ready", "wait for the old members", waits},
	"backups":                 {"installing the backup timer", "backups", routine},
	"backups/remove":          {"removing the backup timer", "backups", 0},
	"build":                   {"building the new database", "build the new database", 0},
	"certificates":            {"creating certificates", "certificates", 0},
	"certificates/created":    {"creating certificates", "certificates", routine},
	"check":                   {"checking the quorum", "check", 0},
	"check the binary":        {"trying the installed server", "check the binary", 0},
	"check/nodes":             {"looking for the nodes", "look for the nodes of Kubernetes", 0},
	"check/adoption":          {"checking the adoption", "check", 0},
	"compare":                 {"comparing the data", "compare", 0},
	"compare/plan":            {"checking the approved plan", "compare", 0},
	"confirm":                 {"checking the consequences", "confirm", 0},
	"connect":                 {"connecting", "connect", 0},
	"continuous backup":       {"testing the continuous backup", "continuous backup", 0},
	"control plane":           {"waiting for the control plane", "control plane", 0},
	"data":                    {"deleting the data", "delete the data", 0},
	"data directory":          {"creating the data directory", "data directory", 0},
	"defragment":              {"defragmenting members one at a time", "defragment", waits},
	"deliver":                 {"copying certificates to clients", "install certificates for the kube-apiservers", routine},
	"delivered files":         {"removing certificates of clients", "remove the certificates of the kube-apiservers", 0},
	"directories":             {"creating directories", "directories", routine},
	"distribute":              {"sending large files", "send large files", routine},
	"drop the old CA":         {"removing the old CA from all members", "drop the old CA", 0},
	"encryption keys":         {"looking for the encryption keys", "look for the encryption keys", 0},
	"examine":                 {"examining the present state", "look at the present state", 0},
	"examine/source":          {"examining the present state", "look at the present state", routine},
	"facts":                   {"reading the current state", "read the state of the hosts", 0},
	"files":                   {"installing files", "files", routine},
	"files/remove":            {"removing files", "files", 0},
	"final check":             {"checking for hosts left out", "final check", 0},
	"find":                    {"looking for etcd", "look for etcd", 0},
	"finish":                  {"recording the adoption", "record the adoption", 0},
	"forget":                  {"removing the records", "remove the records of the adoption", 0},
	"give back":               {"restoring the old data", "restore the data of the old members", 0},
	"history":                 {"looking for an earlier cluster", "check whether the cluster existed", 0},
	"history/verified":        {"checking for lost writes", "check for lost writes", 0},
	"hook":                    {"running a hook", "hook", 0},
	"identify":                {"choosing an ID for the restore", "choose an ID for the restore", 0},
	"inspect":                 {"reading the data directories", "inspect", 0},
	"isolate":                 {"stopping inconsistent members", "isolate", 0},
	"kube-apiservers":         {"updating the kube-apiservers", "give the kube-apiservers the members", 0},
	"kubeadm":                 {"checking kubeadm's configuration", "kubeadm", 0},
	"kubernetes keys":         {"saving the control-plane keys", "save the control-plane keys", 0},
	"leave":                   {"removing the member", "remove the member from the cluster", 0},
	"lock":                    {"locking the hosts", "lock", 0},
	"look":                    {"reading the current state", "inspect the hosts", 0},
	"look at kube-apiservers": {"reading the kube-apiserver hosts", "connect to the kube-apiservers", 0},
	"look for its key":        {"searching for the old CA key", "look for the old CA key", 0},
	"make room":               {"renaming the replaced data", "rename the data of the replaced member", 0},
	"members":                 {"adding and removing members", "members", 0},
	"move":                    {"moving the data", "move the data", 0},
	"move data":               {"moving data directories", "move data", 0},
	"new CA":                  {"creating a new CA", "create the new CA", 0},
	"note":                    {"recording the move", "record the move", 0},
	"note/abort":              {"giving up the restore", "record that the restore is given up", 0},
	"old data":                {"marking the old data", "old data", 0},
	"permit":                  {"checking the risks", "stopped before a risk", 0},
	"plan":                    {"creating the plan", "plan", 0},
	"preflight":               {"checking the hosts", "preflight", 0},
	"prepare":                 {"preparing the adoption", "prepare", 0},
	"programs":                {"installing binaries", "programs", routine},
	"prove the new CA":        {"verifying the new certificates", "verify that every member uses the new CA", 0},
	"prune members":           {"removing members", "remove members that do not answer", 0},
	"put aside":               {"renaming the old data", "rename the old data", 0},
	"quorum":                  {"checking for a quorum", "quorum", 0},
	"reach":                   {"verifying kube-apiserver access", "check the connections of the kube-apiservers", 0},
	"ready":                   {"waiting until members are ready", "wait until the members are ready", waits},
	"rehearsal":               {"rehearsing on this workstation", "rehearsal", 0},
	"rehearse":                {"copying a first snapshot", "save a snapshot", 0},
	"remember":                {"updating the state file", "update the state file", 0},
	"restart if due":          {"restarting members one at a time", "restart members one at a time", 0},
	"resume":                  {"resuming the previous run", "check for an interrupted run", 0},
	"revision":                {"raising the revision", "raise the revision", 0},
	"roll":                    {"restarting members one at a time", "restart members one at a time", 0},
	"run":                     {"running on one host at a time", "run the command", waits},
	"save":                    {"saving the present state", "save", 0},
	"save/copy":               {"copying the replaced state to a host", "copy the replaced state", 0},
	"save/replaced":           {"saving the replaced state", "save the replaced state", 0},
	"seal":                    {"refusing writes", "block writes", 0},
	"show":                    {"showing the plan", "show", 0},
	"snapshot":                {"copying the snapshot", "snapshot", 0},
	"start":                   {"starting members", "start", 0},
	"clear unformed":          {"looking for a failed first run", "clear the members that never had a leader", 0},
	"status":                  {"checking the cluster", "status", 0},
	"stop":                    {"stopping members", "stop", 0},
	"survey":                  {"reading the member list", "read the member list", 0},
	"switch to the new CA":    {"issuing certificates by the new CA", "switch to the new CA", 0},
	"take over":               {"adopting members one at a time", "adopt the members", 0},
	"take up":                 {"reloading certificates", "load the certificates", 0},
	"tidy":                    {"removing temporary files", "remove temporary files", 0},
	"tidy images":             {"removing old images", "remove old images", routine},
	"trust the new CA":        {"adding the new CA to all members", "trust the new CA", 0},
	"undo":                    {"returning to the old members", "return to the old members", 0},
	"unit":                    {"installing the unit", "unit", routine},
	"unseal":                  {"accepting writes again", "allow writes", 0},
	"user":                    {"adding muster's user", "user", 0},
	"verify":                  {"verifying the cluster", "verify", waits | routine},
}

func nameOf(key string) string {
	name, _, _ := strings.Cut(key, "/")
	if _, known := steps[key]; !known { // the step of another program
		return key
	}
	return name
}

// Attempted is what the step that failed does, in a few words.
func (e *Error) Attempted() string { return cmp.Or(steps[cmp.Or(e.key, e.Step)].attempt, e.Step) }

// Display says how the step of an event is shown to people.
type Display struct {
	// Activity is what the step does, such as "installing files".
	Activity string
	// Waits is set if it can take long without any output.
	Waits bool
	// Routine is set if it only installs what the plan has listed, or tells what the question repeats.
	Routine bool
}

// Display returns how the step of the event is shown.
func (e Event) Display() Display {
	step := steps[cmp.Or(e.key, e.Step)]
	return Display{Activity: cmp.Or(step.activity, e.Step), Waits: step.traits&waits != 0, Routine: step.traits&routine != 0}
}
