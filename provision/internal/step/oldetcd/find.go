// Package oldetcd deals with the etcd that an adoption replaces: it finds that etcd by its process and
// what has started it, rehearses with its snapshot, and keeps it from starting again with its old data.
package oldetcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// Installation is a member that muster did not install. Its flags have the paths of the host.
type Installation struct {
	Etcd
	// Unit runs it. Otherwise Source is its manifest.
	Unit string
	// Ignored are the keys of its configuration file that etcd ignores.
	Ignored []string
	// Process is zero for a member that is stopped.
	Process collector.Process
	// Kubernetes are the processes of the control plane on its host.
	Kubernetes []collector.Process
}

// Find returns the etcd of a host; of several the one with the client port of the inventory. Without
// one the error is oldetcd.ErrNothing.
func Find(ctx context.Context, h *engine.Host) (*Installation, error) {
	running := collector.ReadRunning(ctx, collector.TargetHost(h))
	if err := running.Err(); err != nil {
		return nil, err
	}
	var controlled, others []*Installation
	record := h.Facts.Adoption
	for _, p := range running.OrZero().Etcds {
		switch e, err := ofProcess(ctx, h, p, running.OrZero()); {
		case err != nil:
			return nil, err
		case e == nil, record.Installer != "" && e.Source != cmp.Or(record.Unit, record.Manifest):
		case e.Source == "":
			others = append(others, e)
		default:
			controlled = append(controlled, e)
		}
	}
	port := h.Server.ClientPort
	manifest := running.OrZero().Pods[ManifestPath]
	// The files of a stopped member mean nothing once muster has taken over on this host.
	taken := record.Installer != "" || manifest != nil && manifest.IsMusters()
	if slices.ContainsFunc(controlled, func(e *Installation) bool { return taken || e.ClientPort() == port }) {
		return choose(controlled, port)
	}
	stopped, err := Stopped(ctx, h, ManifestPath)
	switch {
	case errors.Is(err, ErrNothing):
	case err != nil:
		return nil, err
	case slices.ContainsFunc(controlled, stopped.hasSourceOf):
		stopped = nil
	}
	return chooseAmong(controlled, stopped, others, port)
}

// hasSourceOf reports whether the files from which e was read are those of a member that runs.
func (e *Installation) hasSourceOf(running *Installation) bool {
	return running.Source == cmp.Or(e.Unit, e.Source) || running.DataDir() == e.DataDir()
}

// chooseAmong decides if no etcd that muster can stop runs at the port. A process that does not count is
// named only if nothing else is there, or if it has the port of the stopped member.
func chooseAmong(controlled []*Installation, stopped *Installation, others []*Installation, port int) (*Installation, error) {
	for _, e := range others {
		if e.Process.Counts && e.ClientPort() == port && e.Process.HostNetwork && (stopped == nil || !stopped.Active) {
			return nil, e.wayBySnapshot()
		}
	}
	if stopped != nil {
		controlled = append(controlled, stopped)
	}
	switch {
	case len(controlled) == 0 && len(others) > 0:
		return nil, others[0].wayBySnapshot()
	case len(controlled) == 0:
		return nil, ErrNothing
	}
	chosen, err := choose(controlled, port)
	for _, e := range others {
		if err == nil && !chosen.Active && e.Flags != nil && e.Process.HostNetwork && e.ClientPort() == chosen.ClientPort() {
			return nil, e.wayBySnapshot()
		}
	}
	return chosen, err
}

func choose(all []*Installation, clientPort int) (*Installation, error) {
	if atPort := slices.DeleteFunc(slices.Clone(all), func(e *Installation) bool { return e.ClientPort() != clientPort }); len(atPort) > 0 {
		all = atPort
	}
	if len(all) == 1 {
		return all[0], nil
	}
	var names []string
	for _, e := range all {
		names = append(names, e.Source+" at "+e.ClientURL())
	}
	return nil, hint.Add(fmt.Errorf("several etcds run on this host: %s", strings.Join(names, ", ")), "write an inventory with the server.clientPort and server.peerPort of one, and run muster adopt without hosts")
}

// ofProcess returns nil for muster's own member, and for the processes of users and of workloads. The Source is
// empty if muster cannot stop the process and start it again.
func ofProcess(ctx context.Context, h *engine.Host, p collector.Process, running collector.Running) (*Installation, error) {
	e := &Installation{Etcd: Etcd{Installer: Other, Active: true}, Process: p, Kubernetes: running.Kubernetes}
	manifests := slices.DeleteFunc(slices.Sorted(maps.Keys(running.Pods)), func(file string) bool { return p.Pod == "" || !p.HostNetwork || !running.Pods[file].Starts(p.Flags) })
	onHost := path.Clean
	switch {
	case !p.Counts && !p.InEngine:
		return nil, nil
	case e.distribution() != "":
		return e, nil
	case !strings.Contains(p.Name, "etcd"): // another program embeds it
		return nil, nil
	case p.Unit != "" && !p.Transient:
		e.Unit, e.Source, e.Program, e.Installer = p.Unit, p.Unit, p.Program, InstallerOf(p.UnitText)
	case len(manifests) > 1:
		return nil, hint.Add(fmt.Errorf("the kubelet can start this etcd from %s", strings.Join(manifests, " and from ")), "move the copy out of that directory")
	case len(manifests) == 1 && !running.Pods[manifests[0]].IsMusters():
		e.Source, onHost = manifests[0], running.Pods[manifests[0]].OnHost
		if e.Source == ManifestPath {
			e.Installer = Kubeadm
		}
	case len(manifests) == 1 || p.Pod != "":
		return nil, nil
	case !p.Counts && p.Flags["config-file"] != "": // its settings stay unknown
		return e, nil
	}
	flags := p.Flags
	if file := flags["config-file"]; file != "" {
		file = etcdconfig.Absolute(p.WorkingDir, file)
		seen := path.Join("/proc", p.PID, "root", file)
		texts, err := h.ReadSecret(ctx, "read the configuration of etcd", []string{seen})
		if err != nil {
			return nil, err
		}
		if flags, e.Ignored, err = etcdconfig.OfFile(texts[seen]); err != nil || texts[seen] == nil {
			return nil, hint.Add(fmt.Errorf("read %s: %w", file, cmp.Or(err, fs.ErrNotExist)), "put back the file with which etcd was started")
		}
	}
	flags.Complete(p.WorkingDir)
	flags.MapPaths(onHost)
	e.Flags = flags
	return e, nil
}

// Stopped reads a member without a process from the files that oldetcd.Read knows. The manifest may
// have been moved.
func Stopped(ctx context.Context, h *engine.Host, manifest string) (*Installation, error) {
	texts, err := h.ReadSecret(ctx, "look for a stopped etcd", append(Files(), manifest))
	if err != nil {
		return nil, err
	}
	state, err := query.All(ctx, h.Remote, remote.Command{
		Label: "ask for the state of " + UnitName, Args: []string{UnitName},
		Script: `section state; [ ! -e ` + UnitPath + ` ] || must systemctl show -p ActiveState --value "$1"`,
	})
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for name, text := range texts {
		files[name] = string(text)
	}
	if files[ManifestPath] = files[manifest]; files[manifest] == "" {
		delete(files, ManifestPath)
	}
	etcd, err := Read(files, state.Get("state").Text())
	if err != nil {
		return nil, ErrNothing // only its process could tell more
	}
	e := &Installation{Etcd: *etcd}
	if e.Installer != Kubeadm {
		e.Unit = UnitName
	}
	return e, nil
}
