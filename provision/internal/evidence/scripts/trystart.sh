# try_start UNIT PROGRAM ARGUMENT... runs a check as the user of the unit. A pod has no unit, and runs as root.
try_start() (
	unit=$1
	shift
	[ -x "$1" ] || exit 0
	if [ -n "$unit" ]; then
		command -v setpriv >/dev/null || exit 0
		user=$(systemctl show -p User --value "$unit") && group=$(systemctl show -p Group --value "$unit") || exit 0
		setpriv --reuid=0 true 2>/dev/null || exit 0 # that of busybox lacks the option
		set -- setpriv --reuid="${user:-0}" --regid="${group:-0}" --init-groups "$@"
	fi
	cd / || exit 0
	status=0
	timeout 10 "$@" </dev/null 2>&1 || status=$?
	echo "exit status $status"
)
