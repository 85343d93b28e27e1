package engine

// attempts say what a step does where its name says too little. The names
// appear in JSON output: do not rename them.
var attempts = map[string]string{
	"account":                 "create the user account",
	"authority":               "import the CA",
	"await":                   "wait for the old members",
	"data":                    "delete the data",
	"deliver":                 "install certificates for the kube-apiservers",
	"delivered files":         "remove the certificates of the kube-apiservers",
	"distribute":              "send large files",
	"examine":                 "look at the present state",
	"facts":                   "read the state of the hosts",
	"find":                    "look for etcd",
	"finish":                  "record the adoption",
	"forget":                  "remove the records of the adoption",
	"give back":               "restore the data of the old members",
	"history":                 "check whether the cluster existed",
	"identify":                "choose an ID for the restore",
	"leave":                   "remove the member from the cluster",
	"look":                    "inspect the hosts",
	"look at kube-apiservers": "connect to the kube-apiservers",
	"look for its key":        "look for the old CA key",
	"make room":               "move the data of the replaced member aside",
	"move":                    "move the data",
	"new CA":                  "create the new CA",
	"note":                    "record the snapshot",
	"prove the new CA":        "verify that every member uses the new CA",
	"prune members":           "remove members that do not answer",
	"put aside":               "move the old data aside",
	"reach":                   "check the connections of the kube-apiservers",
	"ready":                   "wait until the members are ready",
	"rehearse":                "save a snapshot",
	"remember":                "update the ledger",
	"restart if due":          "restart members one at a time",
	"resume":                  "check for an interrupted run",
	"revision":                "raise the revision",
	"roll":                    "restart members one at a time",
	"seal":                    "block writes",
	"survey":                  "read the member list",
	"take over":               "take over the members",
	"take up":                 "load the certificates",
	"tidy":                    "remove temporary files",
	"tidy images":             "remove old images",
	"undo":                    "return to the old members",
	"unseal":                  "allow writes",
}

// Attempted is what the step that failed does, in a few words.
func (e *Error) Attempted() string {
	if attempt, ok := attempts[e.Step]; ok {
		return attempt
	}
	return e.Step
}
