package inventory

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"muster/provision/inventory/calendar"
)

// Defaults of a Backup.
const (
	DefaultBackupSchedule  = "daily"
	DefaultBackupDirectory = "/var/backups/muster"
	DefaultBackupKeep      = 14
	DefaultBackupEvery     = Lifetime(10 * time.Second)
	DefaultBackupReach     = 7 * day
)

// Backup makes every host save snapshots of the cluster to its own disk. With To, the
// leader also writes a continuous backup. With etcd, the hosts send their snapshots there instead.
type Backup struct {
	// Schedule is a systemd calendar event, such as daily, hourly or
	// "*-*-* 03:00"; never turns the snapshots off. Defaults to daily, or hourly with server.binary and backup.to.
	Schedule string `yaml:"schedule,omitempty" json:"schedule,omitempty"`
	// Directory is an absolute path on the hosts. Defaults to
	// /var/backups/muster.
	Directory string `yaml:"directory,omitempty" json:"directory,omitempty"`
	// Keep is how many snapshots to keep in the directory. Defaults to 14.
	Keep int `yaml:"keep,omitempty" json:"keep,omitempty"`
	// MinFreePercent is the share of the disk that a host keeps free by deleting its oldest snapshots, from 0 to 90; with practice, 0 by
	// default. It never stops a new snapshot. Defaults to 20.
	MinFreePercent *Percent `yaml:"minFreePercent,omitempty" json:"minFreePercent,omitempty"`
	// To is where the leader writes a continuous backup: s3://BUCKET/PREFIX, or the
	// absolute path of a directory that all hosts share. Each cluster needs a
	// separate location. With server.binary it gets the scheduled snapshots instead.
	To string `yaml:"to,omitempty" json:"to,omitempty"`
	// Endpoint is the URL of an S3-compatible service. Defaults to AWS.
	Endpoint string `yaml:"endpoint,omitempty" json:"endpoint,omitempty"`
	// Credentials is the path, on the workstation, of a file with the keys for the
	// bucket, in the format of ~/.aws/credentials. muster installs the keys of one
	// profile on the hosts. Defaults to the role of the machines.
	Credentials string `yaml:"credentials,omitempty" json:"credentials,omitempty"`
	// Profile is the profile in the credentials. Defaults to the profile named
	// default, or else the only profile.
	Profile string `yaml:"profile,omitempty" json:"profile,omitempty"`
	// CA is the path, on the workstation, of the certificate of a private CA that
	// has signed that of the endpoint. Defaults to the ca_bundle of the profile.
	CA string `yaml:"ca,omitempty" json:"ca,omitempty"`
	// Region is the region of the bucket. Defaults to the one that the endpoint names.
	Region string `yaml:"region,omitempty" json:"region,omitempty"`
	// Addressing is where requests name the bucket: path, or virtual for the host
	// name. Defaults to auto.
	Addressing string `yaml:"addressing,omitempty" json:"addressing,omitempty"`
	// Proxy is the URL of the proxy through which the hosts reach the bucket. The
	// workstation uses its own HTTPS_PROXY.
	Proxy string `yaml:"proxy,omitempty" json:"proxy,omitempty"`
	// Every is how often new writes are added to the continuous backup. Defaults
	// to 10s. It has no effect with server.binary.
	Every Lifetime `yaml:"every,omitempty" json:"every,omitempty"`
	// Reach is the retention at the backup location. Defaults to 1w.
	Reach Lifetime `yaml:"reach,omitempty" json:"reach,omitempty"`
	// KeepDaily is for how many days beyond reach the location keeps the last snapshot
	// of each, in UTC. Days without a snapshot do not count. Defaults to 0.
	KeepDaily int `yaml:"keepDaily,omitempty" json:"keepDaily,omitempty"`
	// KeepMonthly is the same for months. Defaults to 0.
	KeepMonthly int `yaml:"keepMonthly,omitempty" json:"keepMonthly,omitempty"`
	// Recipient is the public key (age or SSH) that encrypts the continuous backup and the
	// snapshots, or a list of keys of which each can decrypt them. Defaults to no encryption.
	Recipient string `yaml:"recipient,omitempty" json:"recipient,omitempty"`

	keys, roots string // not slices: programs compare values of this type
	missing     *Problem
}

// SendsSnapshots reports whether the backup location gets the scheduled snapshots, because the server writes no continuous backup.
func (c *Cluster) SendsSnapshots() bool {
	return c.Backup != nil && c.Backup.To != "" && slices.ContainsFunc(c.Hosts, func(h Host) bool { return h.Server.Binary != "" })
}

// Percent is a share of a disk.
type Percent int

// Never is the Schedule without snapshots.
const Never = "never"

// IsScheduled reports whether the hosts save snapshots by themselves. The Backup may be nil.
func (b *Backup) IsScheduled() bool { return b != nil && b.Schedule != Never }

// MissingKeys says why this workstation does not have the keys that Credentials names; nil if it
// has them, or if none are named. See OptionalStoreKeys.
func (b *Backup) MissingKeys() *Problem {
	if b == nil {
		return nil
	}
	return b.missing
}

// Roots are the certificates in the file CA, in PEM format.
func (b *Backup) Roots() []byte { return []byte(b.roots) }

// EncryptTo returns the Recipient, in which Load has sorted several keys and put commas between them. It is empty for a nil Backup.
func (b *Backup) EncryptTo() string {
	if b == nil {
		return ""
	}
	return b.Recipient
}

// Keys is a credentials file that has the keys of the chosen profile as its default profile.
func (b *Backup) Keys() []byte {
	if b.keys == "" {
		return nil
	}
	return []byte(b.keys)
}

const maxBackups = 10_000

// cronSchedule matches the five fields of a crontab. No calendar event of systemd has
// them.
var cronSchedule = regexp.MustCompile(`^\s*([0-9*/,-]+\s+){4}[0-9A-Za-z*/,-]+\s*$`)

func (d *document) checkBackup(c *Cluster) {
	b := c.Backup
	if b == nil || d.bad["backup"] {
		return
	}
	if f := "backup.schedule"; cronSchedule.MatchString(b.Schedule) {
		d.problem(f, fmt.Sprintf("%q is a cron schedule, but systemd runs the backups", b.Schedule), "write a systemd calendar event, such as daily or *-*-* 03:00")
	} else if b.Schedule == Never && c.SendsSnapshots() {
		d.problem(f, "with server.binary, backup.to gets only the scheduled snapshots", "write a schedule such as hourly, or remove backup.to")
	} else if d.given(f) && b.Schedule != Never && !calendar.Valid(b.Schedule) {
		d.problem(f, fmt.Sprintf("%q is not a systemd calendar event", printable(b.Schedule)),
			"write one that systemd-analyze calendar accepts, such as daily or *-*-* 03:00, or never")
	}
	if f := "backup.keep"; d.given(f) && (b.Keep < 1 || b.Keep > maxBackups) {
		d.problem(f, fmt.Sprintf("%d is not a valid number of snapshots", b.Keep), fmt.Sprintf("write a number from 1 to %d", maxBackups))
	}
	if percent := *b.MinFreePercent; percent < 0 || percent > 90 {
		d.problem("backup.minFreePercent", fmt.Sprintf("%d is not a valid share of the disk", percent), "write a number from 0 to 90")
	}
	d.checkBackupRecipient(c)
	d.checkArchive(c)
	f := "backup.directory"
	if d.given(f) {
		d.checkDataDir(f, b.Directory, DefaultBackupDirectory)
	} else if !b.IsScheduled() {
		return
	}
	for _, h := range c.Hosts {
		inside := func(a, b string) bool { return a == b || strings.HasPrefix(a, b+"/") }
		if inside(b.Directory, h.Server.DataDir) || inside(h.Server.DataDir, b.Directory) {
			d.problem(f, fmt.Sprintf("%q and the data directory of %s overlap", printable(b.Directory), h.Name), "write a separate directory, such as "+DefaultBackupDirectory)
			return
		}
	}
}
