package templates

import "text/template"

// Backup is the service that saves a snapshot of the cluster on one host, and
// the timer that starts it.
type Backup struct {
	Cluster   string // its name
	Program   string // absolute path of musterctl
	Unit      string // of the member
	Service   string // the name of the service, which the timer starts
	Args      []Argument
	Directory string // absolute path; the one place the service can write to
	Schedule  string // OnCalendar=, systemd.time(7)
	Simple    bool   // the type of the service is not oneshot
	Send      *Send  // nil if the snapshots stay on the host
}

// Send is the second step of that service, which sends the snapshot to the backup location.
type Send struct {
	Program     string // absolute path of a musterd
	Args        []Argument
	To          string
	ToDirectory bool
}

// RenderService returns the text of the service.
func (b Backup) RenderService() ([]byte, error) {
	word := func(w string) string { return JoinCommand([]string{w}) }
	return render("musterd-backup.service.tmpl", template.FuncMap{"argument": quoteArgument, "word": word}, b)
}

// RenderTimer returns the text of the timer.
func (b Backup) RenderTimer() ([]byte, error) {
	return render("musterd-backup.timer.tmpl", nil, b)
}
