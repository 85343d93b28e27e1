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

// Send is the service that sends the snapshot to the backup location.
type Send struct {
	Service     string // its name
	Program     string // absolute path of a musterd
	Args        []Argument
	To          string
	ToDirectory bool
}

// RenderService returns the text of the service.
func (b Backup) RenderService() ([]byte, error) {
	return b.renderService("musterd-backup.service.tmpl")
}

// RenderSend returns the text of the service of Send.
func (b Backup) RenderSend() ([]byte, error) {
	return b.renderService("musterd-backup-send.service.tmpl")
}

func (b Backup) renderService(name string) ([]byte, error) {
	word := func(w string) string { return JoinCommand([]string{w}) }
	return render(name, template.FuncMap{"argument": quoteArgument, "word": word, "sandbox": func() string { return backupSandbox }}, b)
}

const backupSandbox = `UMask=0077
Nice=10
IOSchedulingClass=idle
NoNewPrivileges=yes
DevicePolicy=closed
LockPersonality=yes
MemoryDenyWriteExecute=yes
PrivateDevices=yes
PrivateTmp=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHome=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectSystem=strict
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service`

// RenderTimer returns the text of the timer.
func (b Backup) RenderTimer() ([]byte, error) {
	return render("musterd-backup.timer.tmpl", nil, b)
}
