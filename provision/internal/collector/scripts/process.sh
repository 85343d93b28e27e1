part() { printf '%s%s\n' "${mark?}" "$1"; }
print_process() {
	part pid; echo "${1##*/}"
	part name; printf '%s\n' "$2"
	if starter=$(process_starter "${1##*/}"); then part counts; fi
	[ -n "$starter" ] || return 1
	part starter; printf '%s\n' "$starter"
	for file in stat cmdline; do part "$file"; cat "$1/$file" 2>/dev/null; done
	for link in exe cwd; do part "$link"; readlink "$1/$link"; done
	part boot; grep '^btime ' /proc/stat
	if process_shares "${1##*/}" net; then part 'host network'; fi
}
