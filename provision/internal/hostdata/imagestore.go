package hostdata

// ImageFunctions are the shell functions that runner.ImageFunctions lists.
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
// The kubelet says which of them it uses, by its flag or in the files of kubeadm;
// where it does not, the socket that is there tells.
const ImageFunctions = `image_tool() (
	kubelet=$(
		ps -C kubelet -o pid=,args= | grep "^ *$(systemctl show -p MainPID --value kubelet) "
		cat /var/lib/kubelet/kubeadm-flags.env /var/lib/kubelet/instance-config.yaml /var/lib/kubelet/config.yaml
	) 2>/dev/null
	case $kubelet in
	*/crio.sock*) echo podman ;;
	*/containerd.sock*) echo ctr ;;
	*) if [ -S /run/crio/crio.sock ] && ! [ -S /run/containerd/containerd.sock ]; then echo podman; else echo ctr; fi ;;
	esac
)
image_facts() {
	case $(image_tool) in
	podman) unshare -m podman images --format '{{.Repository}}:{{.Tag}}' ;;
	*) ctr -n k8s.io images ls -q ;;
	esac 2>/dev/null | grep '^muster\.local/etcd:'
}
image_import() {
	case $(image_tool) in
	podman) unshare -m podman load -q -i "$1" >/dev/null && unshare -m podman image exists "$2" ;;
	*) ctr -n k8s.io images import "$1" >/dev/null && ctr -n k8s.io images label "$2" io.cri-containerd.pinned=pinned >/dev/null ;;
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
	*) ctr -n k8s.io run --rm "$image" "muster-$$" "$@" ;;
	esac
)
image_tidy() {
	image_facts | while read -r name; do
		[ "$name" != "$1" ] || continue
		case $(image_tool) in
		podman) unshare -m podman rmi "$name" >/dev/null 2>&1 || unshare -m podman untag "$name" "$name" ;; # a container that has ended may keep it
		*) ctr -n k8s.io images rm "$name" >/dev/null ;;
		esac
	done
}
`
