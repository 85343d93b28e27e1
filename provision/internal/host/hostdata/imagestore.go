package hostdata

// ImageFunctions are the shell functions that supervisor.ImageFunctions lists.
//
// containerd keeps the images of Kubernetes in a name space of its own. It is
// told to keep ours even when nothing uses it: no registry could send it again.
// CRI-O has no command to import an image, but shares its images with podman.
// What it keeps is in its own configuration, so the kubelet may collect an image
// there that no container has, and Watcher imports it again.
//
// podman runs in a mount namespace of its own. It unmounts the store at its exit if it has seen no
// container, and a container that CRI-O creates at that moment loses its files.
//
// The kubelet names the socket of its runtime. Its flag takes precedence over its drop-ins, and those over its
// configuration. Where it names none, the socket that is there tells. muster cannot give Docker an image, and
// releases before 0.9.0 have used the usual containerd on such a node, so it stays with that.
//
// ctr unpacks an image for its own default snapshotter, which the host may lack. The runtime then unpacks it
// for the snapshotter of the kubelet when it creates the container.
const ImageFunctions = `image_flags() {
	ps -C kubelet -o pid=,args= 2>/dev/null | grep "^ *$(systemctl show -p MainPID --value kubelet 2>/dev/null) " ||
		cat /var/lib/kubelet/kubeadm-flags.env 2>/dev/null
}
image_settings() (
	config=/var/lib/kubelet/config.yaml dropins='' last=''
	for word in $1; do
		case "$last $word" in
		'--config '* | *' --config='*) config=${word#--config=} ;;
		'--config-dir '* | *' --config-dir='*) dropins=${word#--config-dir=} ;;
		esac
		last=$word
	done
	for file in /var/lib/kubelet/instance-config.yaml "$config" ${dropins:+"$dropins"/*.conf}; do
		cat "$file" 2>/dev/null || continue
		printf '\n%s\n' ---
	done
)
image_socket() (
	flags=$(image_flags) || true
	{ image_settings "$flags"; echo "$flags"; } |
		grep -v '^ *#' | grep -Eo '(containerRuntimeEndpoint"?: *|--container-runtime-endpoint[= ])[^ ,}]+' |
		tail -n 1 | grep -Eo '/[^/][^"'\'']*'
)
image_tool() {
	case $(image_socket) in
	*/crio.sock) echo podman ;;
	'') if [ -S /run/crio/crio.sock ] && ! [ -S /run/containerd/containerd.sock ]; then echo podman; else echo ctr; fi ;;
	*) echo ctr ;;
	esac
}
image_ctr() (
	socket=$(image_socket)
	case $socket in
	'' | */cri-dockerd.sock | */dockershim.sock) ctr -n k8s.io "$@" ;;
	*) ctr -a "$socket" -n k8s.io "$@" ;;
	esac
)
image_unusable() (
	socket=$(image_socket)
	case $socket in
	'' | */crio.sock | /run/containerd/containerd.sock | /var/run/containerd/containerd.sock) ;;
	*/cri-dockerd.sock | */dockershim.sock) echo "$socket" ;;
	*) image_ctr images ls -q >/dev/null 2>&1 || echo "$socket" ;;
	esac
)
image_facts() {
	case $(image_tool) in
	podman) unshare -m podman images --format '{{.Repository}}:{{.Tag}}' ;;
	*) image_ctr images ls -q ;;
	esac 2>/dev/null | grep '^muster\.local/etcd:'
}
image_import() {
	case $(image_tool) in
	podman) unshare -m podman load -q -i "$1" >/dev/null && unshare -m podman image exists "$2" ;;
	*)
		{ image_ctr images import "$1" || image_ctr images import --no-unpack "$1"; } >/dev/null &&
			image_ctr images label "$2" io.cri-containerd.pinned=pinned >/dev/null
		;;
	esac
}
image_run() (
	image=$1
	shift
	case $(image_tool) in
	podman)
		image=$image unshare -m sh -c '
			root=$(podman image mount "$image") && chroot "$root" "$@"
			status=$?
			podman image unmount "$image" >/dev/null 2>&1
			exit "$status"' sh "$@"
		;;
	*) image_ctr run --rm "$image" "muster-$$" "$@" || image_ctr run --rm --snapshotter native "$image" "muster-$$-native" "$@" ;;
	esac
)
image_tidy() {
	image_facts | while read -r name; do
		[ "$name" != "$1" ] || continue
		case $(image_tool) in
		podman) unshare -m podman rmi "$name" >/dev/null 2>&1 || unshare -m podman untag "$name" "$name" ;; # a container that has ended may keep it
		*) image_ctr images rm "$name" >/dev/null ;;
		esac
	done
}
`
