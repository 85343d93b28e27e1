package collector

import (
	"context"
	"slices"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/desired"
	"muster/provision/remote"
)

// unmanagedScript prints the file $1, and the processes with a flag for etcd. The brackets keep it from finding itself.
const unmanagedScript = `print_file "$1" || exit
grep -lsE -e '--etcd-server[s]' /proc/[0-9]*/cmdline 2>/dev/null | while read -r file; do
	dir=${file%/*}
	part pid; echo "${dir##*/}"
	for file in stat cmdline; do part "$file"; cat "$dir/$file" 2>/dev/null; done
	part boot; grep '^btime ' /proc/stat
done
true`

// readUnmanaged finds a kube-apiserver that has another name, or that a supervisor has started. Any user can
// start such a process, so its arguments are only compared, and no file that it names is opened.
func (o ControlPlane) readUnmanaged(ctx context.Context, host *remote.Host, machine string, counted []string) (all []diagnosis.Unmanaged, err error) {
	ctx, cancel := within(ctx, host.Limit(componentsLimit))
	defer cancel()
	parts, err := readParts(ctx, host, remote.Command{
		Label: "look for other kube-apiservers", Functions: printFile, Script: unmanagedScript, Args: []string{desired.KubernetesCA},
	})
	if err != nil || len(parts) == 0 {
		return nil, err
	}
	var ca ComponentFile
	ca.fill(parts[0].text)
	ours, err := o.PKI.Ours([]byte(ca.Text))
	for _, process := range processesIn(parts) {
		p := Component{args: process.Arguments}
		delivered := ours && !o.IsCopy && p.Flag("etcd-cafile") == desired.KubernetesCA && p.Flag("etcd-certfile") == desired.KubernetesCert
		namesMember := len(p.Endpoints(o.Cluster, machine).Members) > 0
		if (delivered || namesMember) && !slices.Contains(counted, process.PID) {
			all = append(all, diagnosis.Unmanaged{PID: process.PID, Delivered: delivered, Current: process.Started.After(ca.Changed)})
		}
	}
	return all, err
}
