# Prints the time, and what the machine tells of the last runs of $1: unit:NAME, pod:NAME, mount:PATH, or needs:UNIT for the
# units that have failed among those that it requires. $2 is the number of restarts from which the logs are wanted.
# $3 matches the lines that begin or end a phase of a run.
name=${1#*:} least=$2 phases=$3
journal() { journalctl -q -u "$1" -n "$2" --no-pager -o short-iso-precise 2>/dev/null; }
unit() {
	restarts=$(systemctl show -p NRestarts --value "$1" 2>/dev/null)
	[ "${restarts:-0}" -ge "$least" ] || return 0
	part name && printf %s "$1"
	part restarts && printf %s "$restarts"
	part phases && journal "$1" 5000 | grep -E "$phases" | tail -n 200 | cut -c 1-300
	part journal && journal "$1" 400 | cut -c 1-700
}
# ending LOG prints how the container with that log has ended. Not every node has crictl.
ending() {
	for link in /var/log/containers/"$name"-*.log; do
		[ "$(readlink "$link")" = "$1" ] || continue
		id=${link##*-} id=${id%.log}
		cat "/var/lib/containerd/io.containerd.grpc.v1.cri/containers/$id/status" ||
			timeout 5 crictl inspect "$id" | grep -E '^    "(exitCode|reason)":'
	done
} 2>/dev/null
pod() {
	# shellcheck disable=SC2012 # the names have no spaces
	last=$(ls -1t /var/log/pods/kube-system_"$name"-*/"$name"/*.log 2>/dev/null | head -n 1)
	restarts=${last##*/} restarts=${restarts%.log}
	[ "${restarts:=0}" -ge "$least" ] || return 0
	part name && printf %s "$name"
	part restarts && printf %s "$restarts"
	for log in "${last%/*}/$((restarts - 1)).log" "$last"; do
		[ -e "$log" ] || continue
		part container && { grep -E "$phases" "$log" | head -n 5 && tail -n 300 "$log"; } | cut -c 1-700
		part ending && ending "$log"
	done
	part kubelet && journal kubelet 2000 | grep -E "$name\.yaml|kube-system/$name-|\"command failed\"|$phases" | tail -n 100 | cut -c 1-700
}
part now && date +%s
case $1 in
unit:*) unit "$name" ;;
pod:*) pod ;;
mount:*) unit "$(systemd-escape --path --suffix=mount "$name" 2>/dev/null || echo "$name")" ;;
needs:*)
	for needed in $(systemctl show -p Requires --value "$name" 2>/dev/null); do
		if systemctl -q is-failed -- "$needed"; then
			unit "$needed"
			break
		fi
	done
	;;
esac
true
