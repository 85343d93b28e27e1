# try_start UNIT PROGRAM ARGUMENT... runs a check as the user of the unit. A pod has no unit, and runs as root.
# The check gets the variables in the lines of the input, and none of the login.
try_start() (
	unit=$1
	shift
	[ -x "$1" ] || exit 0
	# shellcheck disable=SC2016 # the inner shell expands them
	set -- sh -c 'while read -r variable; do case $variable in [A-Za-z_]*=*) export "$variable" ;; esac; done; exec "$@" </dev/null' sh "$@"
	if [ -n "$unit" ]; then
		setpriv=$(command -v setpriv) || exit 0
		section start-account
		[ ! -L "$setpriv" ] || case $(must readlink -f "$setpriv") in */busybox) exit 0 ;; esac # it lacks --reuid
		account=$(must systemctl show -p User -p Group "$unit") || exit 0
		user='' group=''
		for line in $account; do
			case $line in User=*) user=${line#*=} ;; Group=*) group=${line#*=} ;; esac
		done
		set -- setpriv --reuid="${user:-0}" --regid="${group:-0}" --init-groups "$@"
	fi
	section start-check
	cd / || failed $? cd || exit 0
	env -i PATH="$PATH" timeout 10 "$@" 2>&1 || failed $? musterd
)
