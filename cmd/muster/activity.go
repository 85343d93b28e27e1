package main

// activities maps the names of steps, which are stable because they appear in
// JSON output, to what people see.
var activities = map[string]string{
	"connect":     "connecting",
	"lock":        "locking the hosts",
	"look":        "reading the current state",
	"facts":       "reading the current state",
	"survey":      "reading the member list",
	"preflight":   "checking the hosts",
	"plan":        "creating the plan",
	"confirm":     "checking the consequences",
	"distribute":  "sending large files",
	"account":     "creating the account",
	"directories": "creating directories",
	"programs":    "installing programs",
	"files":       "installing files",
	"unit":        "installing the unit",
	"backups":     "installing the backup timer",
	"tidy images": "removing old images",

	"start":          "starting members",
	"stop":           "stopping members",
	"prune members":  "removing members",
	"members":        "adding and removing members",
	"roll":           "restarting members one at a time",
	"restart if due": "restarting members one at a time",
	"ready":          "waiting until members are ready",
	"verify":         "verifying the cluster",
	"snapshot":       "copying the snapshot",

	"certificates":         "creating certificates",
	"take up":              "reloading certificates",
	"new CA":               "creating a new CA",
	"trust the new CA":     "adding the new CA to all members",
	"switch to the new CA": "issuing certificates by the new CA",
	"prove the new CA":     "verifying the new certificates",
	"drop the old CA":      "removing the old CA from all members",
	"look for its key":     "searching for the old CA key",

	"look at kube-apiservers": "reading the kube-apiserver hosts",
	"deliver":                 "copying certificates to clients",
	"control plane":           "waiting for the control plane",
	"kubeadm":                 "checking kubeadm's configuration",
	"reach":                   "verifying kube-apiserver access",

	"history":  "looking for an earlier cluster",
	"examine":  "examining the present state",
	"save":     "saving the present state",
	"revision": "raising the revision",
	"remember": "updating the ledger",

	"authority": "copying the CA key",
	"take over": "taking over members one at a time",
	"resume":    "resuming the previous run",
	"rehearse":  "copying a first snapshot",
	"seal":      "refusing writes",
	"compare":   "comparing the data",
	"unseal":    "accepting writes again",
	"old data":  "marking the old data",
	"undo":      "returning to the old members",
	"await":     "waiting until members are ready",
}

// activityWidth is the length of the longest activity.
const activityWidth = 36

func activity(step string) string {
	if text := activities[step]; text != "" {
		return text
	}
	return step
}

// silent reports whether a step can take long without any output, so that it is
// announced when it starts.
func silent(step string) bool {
	switch step {
	case "ready", "await", "verify":
		return true
	}
	return false
}
