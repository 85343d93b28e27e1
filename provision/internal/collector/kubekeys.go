package collector

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"muster/pki"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/workstation/kubekeys"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// keyFlags are the flags of a kube-apiserver that name the files of a set. Only the last can be repeated.
var keyFlags = [][2]string{
	{"client-ca-file", kubekeys.CACert},
	{"requestheader-client-ca-file", kubekeys.FrontProxyCert},
	{"service-account-signing-key-file", kubekeys.AccountKey},
	{"encryption-provider-config", kubekeys.Encryption},
	{"service-account-key-file", kubekeys.AccountPublicKey},
}

// keyFile is a file as a process sees it. One without a name may be the key of a CA, and need not exist.
type keyFile struct {
	of         Component
	path, name string
}

// Keys returns the files of each kube-apiserver of the cluster that runs on a machine.
func (o ControlPlane) Keys(ctx context.Context, host *remote.Host, name string) (live []kubekeys.Live, err error) {
	if err := needRoot(host); err != nil {
		return nil, err
	}
	machine, err := o.Read(ctx, host, name)
	if err != nil {
		return nil, err
	}
	for _, p := range machine.Processes {
		if p.Name != APIServer || p.PID == "" {
			continue
		}
		set, err := readKeys(ctx, host, keyFiles(p, machine.Processes))
		if err != nil {
			return nil, err
		}
		if len(set) > 0 {
			live = append(live, kubekeys.Live{Machine: name, Files: set})
		}
	}
	return live, nil
}

func keyFiles(server Component, all []Component) (files []keyFile) {
	var candidates []keyFile
	for _, f := range keyFlags {
		paths := server.values(f[0])
		if f[1] != kubekeys.AccountPublicKey && len(paths) > 1 {
			paths = paths[len(paths)-1:]
		}
		for _, file := range paths {
			files = append(files, keyFile{server, file, f[1]})
			if stem := strings.TrimSuffix(file, path.Ext(file)); f[1] == kubekeys.CACert || f[1] == kubekeys.FrontProxyCert {
				// No flag names the key of the front proxy's CA. These are the names of kubeadm and of cfssl.
				candidates = append(candidates, keyFile{of: server, path: stem + ".key"}, keyFile{of: server, path: stem + "-key.pem"})
			}
		}
	}
	for _, p := range all {
		if file := p.Flag("cluster-signing-key-file"); p.Name == ControllerManager && file != "" {
			candidates = append(candidates, keyFile{of: p, path: file})
		}
	}
	return slices.Concat(files, candidates)
}

func readKeys(ctx context.Context, host *remote.Host, files []keyFile) (kubekeys.Set, error) {
	var paths []string
	for _, f := range files {
		paths = append(paths, f.of.sees(f.path))
	}
	contents, err := readWhole(ctx, host, "read the control-plane keys", paths...)
	if err != nil {
		return nil, err
	}
	set := kubekeys.Set{}
	for i, f := range files {
		if f.name == "" {
			set.Offer([]byte(contents[i]))
		} else if contents[i] == "" {
			return nil, fmt.Errorf("%q of the kube-apiserver is missing or empty", f.path)
		} else if err := set.Add(f.name, []byte(contents[i])); err != nil {
			return nil, fmt.Errorf("%q of the kube-apiserver: %w", f.path, err)
		}
	}
	return set, nil
}

// compareKeys keeps only names of files, because the evidence is logged.
func (c APIServerHost) compareKeys(
	ctx context.Context, owner ControlPlane, configs *encryptionConfigs,
) (all []diagnosis.KubernetesKeys, err error) {
	saved, err := kubekeys.LoadFingerprints(owner.PKI, owner.Cluster)
	if err != nil {
		return nil, err
	}
	host, err := c.Connect(ctx)
	if err != nil {
		return nil, err
	}
	live, err := owner.Keys(ctx, host, c.Name)
	for _, l := range live {
		all = append(all, KeysOf(owner.Cluster, c.Name, saved.Compare(l.Files)))
		*configs = append(*configs, l.Files[kubekeys.Encryption])
	}
	return all, err
}

// ExposedKeys returns the keys of Kubernetes that removed recipients still know.
func ExposedKeys(store *pki.Store, c *inventory.Cluster, e pki.Exposure) (exposed diagnosis.ExposedKeys) {
	if len(e.Kubernetes) == 0 {
		return exposed
	}
	saved, err := kubekeys.Load(store, c)
	if err != nil {
		people := slices.Concat(slices.Collect(maps.Values(e.Kubernetes))...)
		return diagnosis.ExposedKeys{People: slices.Compact(slices.Sorted(slices.Values(people))), Error: err.Error()}
	}
	exposed.People, exposed.Keys = saved.Exposed(e.Kubernetes)
	return exposed
}

// KeysOf describes a difference to package diagnosis.
func KeysOf(c *inventory.Cluster, machine string, d kubekeys.Difference) diagnosis.KubernetesKeys {
	return diagnosis.KubernetesKeys{Machine: machine, Changed: d.Changed, Replaced: d.Replaced, Known: d.Known, First: d.First, Choice: kubekeys.Choice(c)}
}
