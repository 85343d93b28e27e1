package collector

import (
	"context"
	"slices"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// unmanagedScript prints the file $1, and the processes with a flag for etcd. The brackets keep it from finding itself.
const unmanagedScript = `print_file "$1"
answers 1,2 grep -lsE -e '--etcd-server[s]' /proc/[0-9]*/cmdline | while read -r file; do
	dir=${file%/*}
	section process "${dir##*/}"
	print_command "$dir"
done`

// readUnmanaged finds a kube-apiserver that has another name, or that a supervisor has started. Any user can
// start such a process, so its arguments are only compared, and no file that it names is opened.
func (o ControlPlane) readUnmanaged(ctx context.Context, host *remote.Host, machine string, counted []string) (all []diagnosis.Unmanaged, err error) {
	ctx, cancel := within(ctx, host.Limit(componentsLimit))
	defer cancel()
	sections, err := query.All(ctx, host, remote.Command{
		Label: "look for other kube-apiservers", Functions: processSource + printFile, Script: unmanagedScript,
		Args: []string{desired.KubernetesCA},
	})
	if err != nil {
		return nil, err
	}
	var ca ComponentFile
	ca.fill(sections.About(desired.KubernetesCA))
	ours, err := o.PKI.Ours([]byte(ca.Text))
	for _, process := range processesIn(sections) {
		p := Component{args: process.Arguments}
		delivered := ours && !o.IsCopy && p.Flag("etcd-cafile") == desired.KubernetesCA && p.Flag("etcd-certfile") == desired.KubernetesCert
		namesMember := len(p.Endpoints(o.Cluster, machine).Members) > 0
		if (delivered || namesMember) && !slices.Contains(counted, process.PID) {
			all = append(all, diagnosis.Unmanaged{PID: process.PID, Delivered: delivered, Current: process.Started.After(ca.Changed)})
		}
	}
	return all, err
}
