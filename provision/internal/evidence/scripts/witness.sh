# Prints the end of the logs that the arguments name: unit:NAME, pod:NAME, mount:PATH, or needs:UNIT for the
# units that have failed among those that it requires.
journal() {
	part "$1"
	journalctl -q -u "$1" -n 400 --no-pager -o cat 2>/dev/null | cut -c 1-700
}
for source in "$@"; do
	name=${source#*:}
	case $source in
	unit:*) journal "$name" ;;
	mount:*) journal "$(systemd-escape --path --suffix=mount "$name" 2>/dev/null || echo "$name")" ;;
	needs:*)
		for unit in $(systemctl show -p Requires --value "$name" 2>/dev/null); do
			if systemctl -q is-failed -- "$unit"; then journal "$unit"; fi
		done
		;;
	pod:*)
		part "$name"
		# shellcheck disable=SC2012 # the names have no spaces
		ls -1tr /var/log/pods/kube-system_"$name"-*/*/*.log 2>/dev/null | tail -n 2 | while read -r log; do
			tail -n 300 "$log" | cut -d ' ' -f 4- | cut -c 1-700
		done
		;;
	esac
done
true
