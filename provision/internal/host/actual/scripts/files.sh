# leads_to_listed TARGET PATH... is true if the target of a link has a checksum of its own.
leads_to_listed() {
	target=$1
	shift
	for other in "$@"; do
		[ "$other" != "$target" ] || [ -L "$other" ] || return 0
	done
	return 1
}
links_and_checksums() {
	for path in "$@"; do
		shift
		if [ -L "$path" ]; then
			section link "$path"
			target=$(readlink "$path") || failed $? readlink
			printf '%s\n' "$target"
			case $target in /*) ;; *) target=${path%/*}/$target ;; esac
			if leads_to_listed "$target" "$@"; then continue; fi
		fi
		[ ! -f "$path" ] || set -- "$@" "$path"
	done
	if [ $# -gt 0 ]; then section checksums; if_exists checksum "$@"; fi
}
targets_of_links() {
	for path in "$@"; do
		shift
		if [ -L "$path" ] && [ -e "$path" ]; then set -- "$@" "$path"; fi
	done
	[ $# -eq 0 ] || if_exists stat -L -c '%F|%a|%U|%G|%n' -- "$@"
}
section files
if_exists stat -c '%F|%a|%U|%G|%n' -- "$@"
targets_of_links "$@"
links_and_checksums "$@"
for path in "$@"; do
	case $path in
	*.crt | *.service | *.timer | *.yaml) if [ -f "$path" ]; then section text "$path"; if_exists head -c 65536 "$path"; fi ;;
	esac
done
