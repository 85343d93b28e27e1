# Prints the time, and what the machine tells of the last runs of $1: unit:NAME, pod:NAME, mount:PATH, or needs:UNIT for the
# units that have failed among those that it requires. $2 is the number of restarts from which the logs are wanted.
# $3 matches the lines that begin or end a phase of a run.
name=${1#*:} least=$2 phases=$3
journal() { must journalctl -q -u "$1" -n "$2" --no-pager -o short-iso-precise; }
unit() {
	restarts=$(must systemctl show -p NRestarts --value "$1")
	[ "${restarts:-0}" -ge "$least" ] || return 0
	section restarts "$1"; printf %s "$restarts"
	section phases; journal "$1" 5000 | search -E "$phases" | must tail -n 200 | must cut -c 1-300
	section journal; journal "$1" 400 | must cut -c 1-700
}
# ending LOG prints how the container with that log has ended. Not every node has crictl.
ending() {
	for link in /var/log/containers/"$name"-*.log; do
		if [ ! -L "$link" ] || [ "$(must readlink "$link")" != "$1" ]; then continue; fi
		id=${link##*-} id=${id%.log}
		if_exists cat "/var/lib/containerd/io.containerd.grpc.v1.cri/containers/$id/status" || ! command -v crictl >/dev/null ||
			must timeout 5 crictl inspect "$id" | search -E '^    "(exitCode|reason)":'
	done
}
pod() {
	last=$(if_exists ls -1t /var/log/pods/kube-system_"$name"-*/"$name"/*.log | must head -n 1)
	restarts=${last##*/} restarts=${restarts%.log}
	[ "${restarts:=0}" -ge "$least" ] || return 0
	section restarts "$name"; printf %s "$restarts"
	for log in "${last%/*}/$((restarts - 1)).log" "$last"; do
		[ -e "$log" ] || continue
		section container "$log"
		{ answers 1,2 grep -s -m 5 -E "$phases" "$log"; if_exists tail -n 300 "$log"; } | must cut -c 1-700
		section ending "$log"; ending "$log"
	done
	section kubelet
	journal kubelet 2000 | search -E "$name\.yaml|kube-system/$name-|\"command failed\"|$phases" | must tail -n 100 | must cut -c 1-700
}
section now; must date +%s
case $1 in
unit:*) unit "$name" ;;
pod:*) pod ;;
mount:*)
	! command -v systemd-escape >/dev/null || name=$(must systemd-escape --path --suffix=mount "$name")
	unit "$name"
	;;
needs:*)
	for needed in $(must systemctl show -p Requires --value "$name"); do
		if answers 1,4 systemctl -q is-failed -- "$needed"; then
			unit "$needed"
			break
		fi
	done
	;;
esac
