package kube

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/remote"
)

// renewScript renews the certificates $2... in the directory $1. It names each one: without a working API, "renew all"
// expects a local etcd, and fails halfway. kubeadm truncates a file before it writes, so on a full disk the copy returns.
//
//go:embed scripts/renew.sh
var renewScript string

// longestNotice limits "a third of the lifetime". kubeadm before 1.31 dates each certificate back to the begin of its CA,
// and those of an old cluster would be due again at once.
const longestNotice = 120 * 24 * time.Hour

// Selection names further certificates of a machine to renew, beside those that are due.
type Selection func(machine string, expires time.Time) bool

// kubeadmNode is a machine whose control plane kubeadm has created.
type kubeadmNode struct {
	host       *engine.Host
	directory  string
	components []component
	collector.KubeadmCertificates
}

// readKubeadmNode returns a node without certificates for a machine that has no kube-apiserver yet.
func (p Plane) readKubeadmNode(ctx context.Context, h *engine.Host) (n kubeadmNode, err error) {
	n.host = h
	servers, controllers, err := p.read(ctx, []*engine.Host{h})
	if failed, ok := errors.AsType[engine.Errors](err); ok {
		return n, failed[0].Err
	}
	if err != nil || len(servers) == 0 {
		return n, err
	}
	serving := servers[0].Flag("tls-cert-file")
	if !servers[0].Pod || path.Base(serving) != "apiserver.crt" {
		return n, hint.Add(errors.New("kubeadm has not created this kube-apiserver, so muster cannot renew its certificates"),
			"remove kubernetes.renewCertificates from the inventory, and renew them with their installer")
	}
	n.directory, n.components = path.Dir(serving), slices.Concat(servers, controllers)
	n.KubeadmCertificates, err = collector.ReadKubeadmCertificates(ctx, h.Remote, n.directory)
	return n, err
}

func (n kubeadmNode) due(selected Selection) (due []collector.KubeadmCertificate) {
	for _, c := range n.All {
		if c.End.Sub(n.Now) < min(c.End.Sub(c.Begin)/3, longestNotice) || selected(n.host.Name, c.End) {
			due = append(due, c)
		}
	}
	return due
}

// outdated returns the processes that are older than one of their certificates. That also finds the work of an interrupted run.
func (n kubeadmNode) outdated() []component {
	return slices.DeleteFunc(slices.Clone(n.components), func(c component) bool {
		return c.PID == "" || !c.Supervised() || !slices.ContainsFunc(n.All, func(cert collector.KubeadmCertificate) bool {
			isOwn := "kube-"+cert.Name == c.Name+".conf" || c.Name == collector.APIServer && !strings.HasSuffix(cert.Name, ".conf")
			return isOwn && cert.Changed.After(c.Started) && !cert.Changed.After(n.Now)
		})
	})
}

// RenewsKubeadm reports whether the inventory leaves the certificates of kubeadm to muster. A copy never touches Kubernetes.
func (p Plane) RenewsKubeadm() bool {
	return p.Run.Cluster.Kubernetes != nil && p.Run.Cluster.Kubernetes.RenewCertificates && !p.Owner.IsCopy
}

// KubeadmIsDue reports whether RenewKubeadm has work. What it cannot judge on a machine that answers counts as work,
// so that the renewal explains it.
func (p Plane) KubeadmIsDue(ctx context.Context, selected Selection) bool {
	return p.RenewsKubeadm() && slices.ContainsFunc(Machines(p.Run), func(h *engine.Host) bool {
		n, err := p.readKubeadmNode(ctx, h)
		if err != nil {
			return h.Remote != nil
		}
		return len(n.due(selected))+len(n.outdated()) > 0
	})
}

// RenewKubeadm renews the certificates of kubeadm, and restarts the control plane, one node at a time. It stops if that has broken a
// node. It goes on after any other failure, or one damaged node would let the certificates of all others expire.
func (p Plane) RenewKubeadm(ctx context.Context, selected Selection) error {
	machines, unserved := Machines(p.Run), p.Unserved(ctx)
	isBroken := func(h *engine.Host) bool { return slices.Contains(unserved, h.Name) }
	var broken, working []*engine.Host
	for _, h := range machines {
		if isBroken(h) {
			broken = append(broken, h)
		} else {
			working = append(working, h)
		}
	}
	var failed engine.Errors
	for _, h := range slices.Concat(broken, working) {
		n, err := p.renewFiles(ctx, h, selected)
		if err == nil {
			err = p.restartOutdated(ctx, n)
		}
		if err == nil {
			continue
		}
		failed = append(failed, &engine.Error{Step: Step, Host: h.Name, Err: err})
		if errors.As(err, new(*LostError)) || ctx.Err() != nil {
			break
		}
	}
	if len(failed) > 0 {
		return failed
	}
	return nil
}

// renewFiles returns the node as it is afterwards.
func (p Plane) renewFiles(ctx context.Context, h *engine.Host, selected Selection) (kubeadmNode, error) {
	before, err := p.readKubeadmNode(ctx, h)
	if err != nil {
		return before, err
	}
	if before.Upgrading {
		return before, hint.Add(errors.New("kubeadm is upgrading this node"), "wait until the script of muster kubeadm upgrade has ended")
	}
	due := before.due(selected)
	if len(due) == 0 {
		return before, nil
	}
	var names []string
	for _, c := range due {
		names = append(names, c.Name)
	}
	command := remote.Command{Label: "renew the certificates of kubeadm", Script: renewScript}
	command.Args = append([]string{before.directory}, names...)
	var after kubeadmNode
	err = h.Change(ctx, "renewed kubeadm's certificates: "+strings.Join(names, ", "), func(ctx context.Context) (err error) {
		if _, err = h.Remote.Run(ctx, command); err == nil {
			after, err = p.readKubeadmNode(ctx, h)
		}
		return cmp.Or(err, after.checkRenewed(due))
	})
	if err == nil {
		p.nameKubeconfigs(h, due)
	}
	return after, err
}

// checkRenewed is needed because kubeadm exits with 0 if it lacks the key of the CA.
func (n kubeadmNode) checkRenewed(former []collector.KubeadmCertificate) error {
	for _, old := range former {
		if slices.ContainsFunc(n.All, func(c collector.KubeadmCertificate) bool { return c.Name == old.Name && c.Changed.Equal(old.Changed) }) {
			return hint.Add(fmt.Errorf("kubeadm has not renewed %s", old.File),
				"put the key of its CA into "+n.directory+"; with an external CA, remove kubernetes.renewCertificates from the inventory")
		}
	}
	return nil
}

// nameKubeconfigs reports in the step of status, so that the renewal cron job mails it, and does not fail.
func (p Plane) nameKubeconfigs(h *engine.Host, renewed []collector.KubeadmCertificate) {
	var files []string
	copies := ""
	for _, c := range renewed {
		if strings.HasSuffix(c.Name, ".conf") {
			files = append(files, c.File)
		}
		if strings.HasSuffix(c.Name, "admin.conf") {
			copies = "; replace your copies, such as ~/.kube/config, which expire on " + c.End.Format(time.DateOnly)
		}
	}
	if len(files) > 0 {
		p.Run.Report(engine.Warning, "status", h.Name, "these kubeconfigs have changed: "+strings.Join(files, ", ")+copies)
	}
}

// restartOutdated returns a *LostError if a process that worked before does not work now.
func (p Plane) restartOutdated(ctx context.Context, n kubeadmNode) error {
	for _, c := range n.outdated() {
		c.open, c.renewed = c.Ask(ctx, c.host.Remote) == nil, true
		if machines := len(Machines(p.Run)); c.open && c.Name == collector.APIServer && machines > 1 && len(p.Unserved(ctx)) == machines-1 {
			c.host.Warn("the kube-apiserver is the last one that works, so a later run restarts it; it loads its new certificates by itself")
			continue
		}
		err := p.restart(ctx, c)
		if err != nil && c.open {
			return &LostError{err, cmp.Or(hint.Of(err), "run muster status") + "; correct the cause"}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
