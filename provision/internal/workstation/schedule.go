package workstation

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"muster/pki"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
	"muster/templates/shellword"
)

// Program returns the absolute path of muster, for a job that has another PATH. It prefers a link in PATH to
// the file of this release, because the link stays after an upgrade. Another program that uses the Go API gets
// the muster in PATH, or the bare name.
func Program() string {
	inPath, err := exec.LookPath("muster")
	if err != nil {
		inPath = "muster"
	}
	running, err := os.Executable()
	if info, known := debug.ReadBuildInfo(); err != nil || !known || info.Path != "muster/cmd/muster" {
		return inPath
	}
	if filepath.IsAbs(inPath) && sameFile(inPath, running) {
		return inPath
	}
	return running
}

func sameFile(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}

// RenewalAdvice says how to keep the certificates of a cluster from expiring. Its end is a line for a crontab.
func RenewalAdvice(cluster *inventory.Cluster) string {
	if cluster.PKI.External {
		return "have your CA sign the requests of muster certs csr in time, and install the certificates with muster certs renew"
	}
	job := cluster.Selection()
	if job == nil {
		job = &inventory.Selection{Files: []string{inventoryPath(cluster)}, Names: []string{cluster.Name}}
		job.Clusters = []*inventory.Cluster{cluster}
	}
	var needs []string
	for _, c := range job.Clusters {
		needs = append(needs, slices.DeleteFunc(needsOfJob(c), func(need string) bool { return slices.Contains(needs, need) })...)
	}
	return "on a machine that is always on, and has " + strings.Join(needs, ", ") + ", add this line with crontab -e: " + cronLine(job)
}

// cronLine runs as often as the shortest lifetime needs. cron has another directory and PATH than
// the operator, and ends a command at a percent sign.
func cronLine(job *inventory.Selection) string {
	words := []string{Program(), "certs", "renew", "--quiet"}
	for _, file := range job.Files {
		words = append(words, "-f", file)
	}
	if len(job.Names) > 0 {
		words = append(words, "--cluster", strings.Join(job.Names, ","))
	}
	var lifetimes []time.Duration
	for _, c := range job.Clusters {
		lifetimes = append(lifetimes, c.PKI.LeafLifetime.Duration())
	}
	return scheduleFor(slices.Min(lifetimes)) + " " + strings.ReplaceAll(shellword.Join(words...), "%", `\%`)
}

func inventoryPath(cluster *inventory.Cluster) string {
	return filepath.Join(cluster.Dir(), filepath.Base(cluster.File()))
}

// scheduleFor has a run between the time at which a certificate is due, and that at which status calls it overdue.
func scheduleFor(lifetime time.Duration) string {
	switch grace := lifetime / 12; {
	case grace > 24*time.Hour:
		return "17 3 * * *"
	case grace > time.Hour:
		return "17 * * * *"
	}
	return "* * * * *"
}

var usesVariable = regexp.MustCompile(`(?m)^[^#\n]*\$\{`)

// needsOfJob lists what a job lacks that has no terminal, no SSH agent and no profile.
func needsOfJob(cluster *inventory.Cluster) []string {
	needs := []string{"an SSH key without a passphrase"}
	if slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return h.SSH.User != "root" }) {
		needs = append(needs, "sudo without a password on the hosts (or MUSTER_SUDO_ASKPASS in the crontab)")
	}
	if len(cluster.PKI.Recipients) > 0 {
		needs = append(needs, "MUSTER_CA_IDENTITY in the crontab, set to the private key file of one of pki.recipients")
	} else if in, err := pki.Open(cluster.PKI.Dir, pki.Keys{}).Inspect(desired.Certificates(cluster)); err == nil && in.CAKey == "encrypted" {
		needs = append(needs, "MUSTER_CA_PASSPHRASE or MUSTER_CA_IDENTITY in the crontab")
	}
	if text, err := os.ReadFile(inventoryPath(cluster)); err == nil && usesVariable.Match(text) {
		needs = append(needs, "the variables of the inventory in the crontab")
	}
	return needs
}
