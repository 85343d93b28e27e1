# print_settings PID [UNIT] prints the command line of a process, and the drop-ins and Restart= of a unit.
print_settings() {
	section cmdline; if_exists cat "/proc/$1/cmdline"
	[ -n "${2-}" ] || return 0
	for word in $(must systemctl show -p DropInPaths -p Restart "$2"); do
		case $word in
		Restart=*) section restart "${word#Restart=}" ;;
		*/*) section drop-in "${word#DropInPaths=}"; if_exists cat "${word#DropInPaths=}" ;;
		esac
	done
}
