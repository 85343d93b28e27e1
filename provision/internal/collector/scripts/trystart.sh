# try_start UNIT PROGRAM ARGUMENT... runs a check as the user of the unit. A pod has no unit, and runs as root.
# The check gets the variables in the lines of the input, and none of the login.
try_start() (
	unit=$1
	shift
	[ -x "$1" ] || exit 0
	# shellcheck disable=SC2016 # the inner shell expands them
	set -- sh -c 'while read -r variable; do case $variable in [A-Za-z_]*=*) export "$variable" ;; esac; done; exec "$@" </dev/null' sh "$@"
	if [ -n "$unit" ]; then
		command -v setpriv >/dev/null || exit 0
		account=$(systemctl show -p User -p Group "$unit") || exit 0
		user='' group=''
		for line in $account; do
			case $line in User=*) user=${line#*=} ;; Group=*) group=${line#*=} ;; esac
		done
		setpriv --reuid=0 true 2>/dev/null || exit 0 # that of busybox lacks the option
		set -- setpriv --reuid="${user:-0}" --regid="${group:-0}" --init-groups "$@"
	fi
	cd / || exit 0
	status=0
	env -i PATH="$PATH" timeout 10 "$@" 2>&1 || status=$?
	echo "exit status $status"
)
