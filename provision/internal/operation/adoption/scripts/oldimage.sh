image=$1
# A runtime lists an image with a digest without its tag, and a short name with its registry.
case $image in *@*) listed=@${image#*@} ;; *) listed=/$image ;; esac
has_image() {
	for name in $names; do
		case /$name in *"$listed") return 0 ;; esac
	done
	return 1
}
if [ -n "$(image_unusable)" ]; then
	names=$(docker images --digests --format '{{.Repository}}:{{.Tag}} {{.Repository}}@{{.Digest}}')
elif [ "$(image_tool)" = podman ]; then
	names=$(unshare -m podman images --digests --format '{{.Repository}}:{{.Tag}} {{.Repository}}@{{.Digest}}')
else
	names=$(image_ctr images ls -q)
fi || exit
if has_image; then
	echo present
	exit
fi
# crictl knows the mirrors of the runtime, but not every node has it.
pull() {
	socket=$(image_socket)
	if command -v crictl >/dev/null && timeout 300 crictl ${socket:+--runtime-endpoint "unix://$socket"} pull "$image"; then
		return
	elif [ -n "$(image_unusable)" ]; then
		timeout 300 docker pull -q "$image"
	elif [ "$(image_tool)" = podman ]; then
		timeout 300 unshare -m podman pull -q "$image"
	else
		timeout 300 ctr ${socket:+-a "$socket"} -n k8s.io images pull --hosts-dir /etc/containerd/certs.d "$image"
	fi
}
if cause=$(pull 2>&1 >/dev/null); then
	echo pulled
else
	echo missing
	printf '%s\n' "$cause" | tail -n 1 | cut -c 1-400
fi
