// Package supervisor holds the shell functions by which a host's member is started,
// stopped and looked at: with systemd, or with the kubelet of its node. Scripts
// call the functions and need not know which. The names of variables that begin
// with unit_ or process_ are theirs. Those that only read report failures as package section describes.
//
//	unit_facts        properties as "systemctl show" prints them
//	unit_start        has the member started, and does not wait
//	unit_stop         returns when the member runs no more
//	unit_restart      unit_stop and unit_start
//	unit_enable       has the member started at boot
//	unit_disable      undoes it; a pod is forgotten
//	unit_reload       after a change of the unit's file
//	unit_log LINES    the last lines of the member's output
package supervisor

import (
	_ "embed"
	"strings"

	"muster/provision/base/section"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/templates/shellword"
)

// Functions returns the functions for the member of a host. They go before the
// script that calls them.
func Functions(want desired.Host) string {
	unit := want.Units[0]
	if !unit.IsPod() {
		return assign("unit_name", unit.Name) + section.Functions + systemd
	}
	return assign("unit_file", unit.Path) + assign("unit_manifest", unit.Manifest) + assign("unit_data", want.Member.DataDir) + PodFunctions + kubelet
}

func assign(name, value string) string { return name + "=" + shellword.Literal(value) + "\n" }

//go:embed scripts/systemd.sh
var systemd string

// kubeletMark is a file that exists while muster has stopped the kubelet.
const kubeletMark = "/run/muster.kubelet"

// offlineDropIn exists while the kubelet runs without its API server.
const offlineDropIn = "/run/systemd/system/kubelet.service.d/99-muster-offline.conf"

// offlineSettings give the kubelet a proxy at a port on which nothing can listen. They last for one
// start, and systemd ends that start by itself if the script is killed.
const offlineSettings = `[Service]
Environment=HTTPS_PROXY=http://127.0.0.1:0
UnsetEnvironment=NO_PROXY no_proxy
RuntimeMaxSec=20
Restart=always
ExecStopPost=-/bin/sh -c "rm -f ` + offlineDropIn + `; systemctl daemon-reload"`

// PodFunctions are for static pods that run etcd, whoever has written their manifests.
//
// A kubelet needs up to a minute to end a static pod and to start the next one of the
// same name. One that has not reached its API server since it started does neither
// (SeenAllSources in Kubernetes). A kubelet that has just started starts the pod at once,
// if the process of the old one has ended. So manifests change while the kubelet is stopped.
//
//	unit_pid DIR              the process with this data directory
//	unit_end DIR [N]          ends it, by force after N fifths of a second
//	unit_without_kubelet CMD  runs a command while the kubelet is stopped
//	unit_kubelet              the state of the kubelet
//	unit_launch FILE DIR CMD  unit_without_kubelet for a command that writes the manifest FILE
//
// Before a kubelet starts a static pod, it writes the mirror pod. A kube-apiserver without its store
// holds that request for half a minute. So on a control-plane node the kubelet first runs without
// the API, as after a reboot, until the member has a process.
//
// If the SSH connection ends while the kubelet is stopped, the script still starts it again.
// unit_kubelet waits for that: the next run may have begun already.
//
// Another pod can have the same path in a file system of its own. A process that counts is the member if its
// data directory is that of the host. After that directory was deleted, unmounted or exchanged, the peer URL in
// muster's manifest identifies it.
var PodFunctions = hostdata.StarterFunctions + strings.NewReplacer(
	"@kubeletMark@", kubeletMark,
	"@offlineDropIn@", offlineDropIn,
	"@offlineSettings@", offlineSettings,
).Replace(podSource)

//go:embed scripts/pod.sh
var podSource string

// kubelet has the same as systemd for a static pod. A kubelet without an API server says
// nothing about its pods, so what the host itself shows has to do: the manifest,
// the process, and the files of its output, which are numbered by restart. The
// copy of a manifest is made on the same file system, outside the directory that
// the kubelet watches. Without a file of ours whatever runs is somebody else's.
var kubelet = strings.ReplaceAll(kubeletSource, "@PodLogs@", desired.PodLogs)

//go:embed scripts/kubelet.sh
var kubeletSource string
