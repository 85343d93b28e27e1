package collector

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strconv"
	"time"

	"muster/provision/base/section"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// componentsLimit ends the wait for a machine whose disk hangs.
const componentsLimit = 20 * time.Second

// printFile omits a key that is in the same file as a certificate.
//
//go:embed scripts/printfile.sh
var printFile string

// componentsScript lists the processes, and the static pods that the kubelet has started before. The kernel
// cuts the name of a process at 15 characters.
//
//go:embed scripts/components.sh
var componentsScript string

// ControlPlaneMachine is the control plane of one machine.
type ControlPlaneMachine struct {
	// Processes are those that count; see Process.Counts.
	Processes []Component
	// Counted are their IDs, also after ControlPlane.Read has dropped the processes of other clusters.
	Counted []string
	// InEngine are those in containers of Docker or another engine. They are only to be named.
	InEngine []Component
	// Delivered is the client certificate at the path that muster manages.
	Delivered ComponentFile
}

// ReadComponents needs root.
func ReadComponents(ctx context.Context, host *remote.Host) (m ControlPlaneMachine, err error) {
	limit := host.Limit(componentsLimit)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %v", limit))
	defer cancel()
	m.Delivered.Path = desired.KubernetesCert
	sections, err := query.All(ctx, host, remote.Command{
		Label: "list the processes of Kubernetes", Functions: processFunctions + printFile, Script: componentsScript,
		Args: []string{m.Delivered.Path},
	})
	if err != nil {
		return m, err
	}
	for _, process := range processesIn(sections) {
		switch p, ok := componentOf(process); {
		case ok && process.Counts:
			m.Processes, m.Counted = append(m.Processes, p), append(m.Counted, p.PID)
		case ok:
			m.InEngine = append(m.InEngine, p)
		}
	}
	m.Delivered.fill(sections.About(m.Delivered.Path))
	for _, name := range sections.Named("pod").Subjects() {
		if !slices.ContainsFunc(m.Processes, func(p Component) bool { return p.Name == name }) {
			m.Processes = append(m.Processes, Component{Name: name, Pod: true})
		}
	}
	return m, readFiles(ctx, host, m.Processes)
}

// fill takes the sections that print_file has printed about a file. They are empty if it is missing.
func (f *ComponentFile) fill(sections section.List) {
	if changed := unixTime(sections.Get("changed").Output); !changed.IsZero() {
		f.Text, f.Changed = sections.Get("certificates").Output, changed
	}
}

// componentOf returns false for another program with a similar name. A process in another network
// namespace belongs to a nested cluster.
func componentOf(process Process) (p Component, ok bool) {
	p = Component{
		Name: path.Base(process.Command), PID: process.PID, Started: process.Started,
		Pod: process.Pod != "", PodUID: process.Pod, Unit: process.Unit, args: process.Arguments,
	}
	if p.Name == APIServer {
		p.CA.Path, p.Client.Path, p.Serving.Path = p.Flag("etcd-cafile"), p.Flag("etcd-certfile"), p.Flag("tls-cert-file")
	}
	return p, process.HostNetwork && !p.Started.IsZero() && slices.Contains([]string{APIServer, ControllerManager, Scheduler}, p.Name)
}

// filesScript prints the first $1 files, and names those of the others that do not exist. All files of a process
// that has ended seem to be missing, so it looks for the process afterwards.
//
//go:embed scripts/files.sh
var filesScript string

// readFiles reads the files as the processes see them, which may be in containers.
func readFiles(ctx context.Context, host *remote.Host, all []Component) error {
	var files []*ComponentFile
	var paths, needed []string
	for i, p := range all {
		for _, f := range []*ComponentFile{&all[i].CA, &all[i].Client, &all[i].Serving} {
			if f.Path != "" {
				files, paths = append(files, f), append(paths, p.sees(f.Path))
			}
		}
		for _, file := range p.storeFiles() {
			needed = append(needed, p.sees(file))
		}
	}
	if len(files) == 0 {
		return nil
	}
	sections, err := query.All(ctx, host, remote.Command{
		Label: "read the certificates of the kube-apiserver", Functions: printFile, Script: filesScript,
		Args: slices.Concat([]string{strconv.Itoa(len(paths))}, paths, needed),
	})
	for i, file := range files {
		file.fill(sections.About(paths[i]))
	}
	for i, p := range all {
		for _, file := range p.storeFiles() {
			if sections.About(p.sees(file)).Has("missing") {
				all[i].Missing = cmp.Or(all[i].Missing, file)
			}
		}
	}
	return err
}

// storeFiles returns the files without which a kube-apiserver cannot connect to the members again. Of a pod it
// returns only those that muster delivers: another path can have a link that leads nowhere outside the container.
func (p Component) storeFiles() []string {
	delivered := []string{desired.KubernetesCA, desired.KubernetesCert, desired.KubernetesKey}
	return slices.DeleteFunc([]string{p.CA.Path, p.Client.Path, p.Flag("etcd-keyfile")}, func(file string) bool {
		return file == "" || p.Pod && !slices.Contains(delivered, file)
	})
}

// sees returns the path at which root finds a file of the process.
func (p Component) sees(file string) string {
	if path.IsAbs(file) {
		return "/proc/" + p.PID + "/root" + file
	}
	return "/proc/" + p.PID + "/cwd/" + file
}

// wholeScript prints the files, and fails if one of the processes has ended: its files would seem to be missing.
const wholeScript = `for file in "$@"; do
	section file "$file"
	[ ! -f "$file" ] || must cat "$file"
	process=${file#/proc/}
	[ -e "/proc/${process%%/*}/comm" ] || { echo "process ${process%%/*} has ended" >&2; exit 1; }
done`

// readWhole returns the content of files that can have secrets. The paths are those of Component.sees.
func readWhole(ctx context.Context, host *remote.Host, label string, paths ...string) (contents []string, err error) {
	ctx, cancel := within(ctx, host.Limit(componentsLimit))
	defer cancel()
	sections, err := query.All(ctx, host, remote.Command{Label: label, Script: wholeScript, Args: paths})
	for _, s := range sections {
		contents = append(contents, s.Output)
	}
	return contents, err
}
