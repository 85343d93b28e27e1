print_process() {
	pid=${1##*/}
	section process "$pid"; printf '%s\n' "$2"
	if starter=$(process_starter "$pid"); then section counts "$pid"; fi
	[ -n "$starter" ] || return 1
	section starter "$pid"; printf '%s\n' "$starter"
	print_command "$1"
	for link in exe cwd; do section "$link" "$pid"; process_link "$1/$link"; done
	if process_shares "$pid" net; then section host-network "$pid"; fi
}
print_command() {
	for file in stat cmdline; do section "$file" "${1##*/}"; if_exists cat "$1/$file"; done
	section boot "${1##*/}"; search '^btime ' /proc/stat
}
