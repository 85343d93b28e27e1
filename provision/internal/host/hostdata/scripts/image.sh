image_socket() (
	flags=$(image_flags) || : # a host without a kubelet has none
	{ image_settings "$flags"; echo "$flags"; } |
		search -v '^ *#' | search -Eo '(containerRuntimeEndpoint"?: *|--container-runtime-endpoint[= ])[^ ,}]+' |
		must tail -n 1 | search -Eo '/[^/][^"'\'']*'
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
	'' | */cri-dockerd.sock | */dockershim.sock) must ctr -n k8s.io "$@" ;;
	*) must ctr -a "$socket" -n k8s.io "$@" ;;
	esac
)
image_unusable() (
	socket=$(image_socket)
	case $socket in
	'' | */crio.sock | /run/containerd/containerd.sock | /var/run/containerd/containerd.sock) ;;
	*/cri-dockerd.sock | */dockershim.sock) echo "$socket" ;;
	*) image_ctr images ls -q >/dev/null 2>&1 || echo "$socket" ;; # its failure is the answer
	esac
)
image_facts() {
	case $(image_tool) in
	podman) must unshare -m podman images --format '{{.Repository}}:{{.Tag}}' ;;
	*) image_ctr images ls -q ;;
	esac | search '^muster\.local/etcd:'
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
		# shellcheck disable=SC2016 # for the inner shell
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
