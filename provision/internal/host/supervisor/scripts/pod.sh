unit_owns() (
	inside=${3#* --data-dir=}
	inside=${inside%% *}
	if [ -d "/proc/$1/root/" ]; then
		own=$(if_exists stat -L -c %d:%i "/proc/$1/root$inside") || own=$inside
		[ "$own" != "$(if_exists stat -L -c %d:%i "$2" || echo "$2")" ] || exit 0
	else
		[ "$inside" != "$2" ] || exit 0
	fi
	url=${3#* --initial-advertise-peer-urls=}
	[ -e "${unit_file-}" ] && search -qxF -e "    - --initial-advertise-peer-urls=${url%% *}" "$unit_file"
)
unit_pid() (
	processes=$(answers 1 ps -C etcd -o pid=,args=) || [ $? = 1 ] || exit
	printf '%s\n' "$processes" | while read -r pid args; do
		if [ -n "$pid" ] && process_starter "$pid" >/dev/null && unit_owns "$pid" "$1" "$args"; then
			echo "$pid"
			break
		fi
	done
)
unit_end() (
	tries=0
	while :; do
		pid=$(unit_pid "$1") || exit # the member may still run
		[ -n "$pid" ] || exit 0
		case $tries in
		0) kill "$pid" ;;
		"${2:-100}") kill -9 "$pid" ;;
		200)
			echo "the process $pid of the pod does not exit; see journalctl -u kubelet" >&2
			exit 1
			;;
		esac
		tries=$((tries + 1))
		sleep 0.2
	done
)
unit_without_kubelet() (
	trap '' HUP INT PIPE TERM
	: >@kubeletMark@ || exit
	systemctl stop kubelet || exit
	result=0
	"$@" || result=$?
	systemctl start kubelet || exit
	rm -f @kubeletMark@
	exit "$result"
)
unit_offline() (
	data=$1 settings=@offlineDropIn@ tries=0
	shift
	"$@" || exit
	if mkdir -p "${settings%/*}" && (umask 022 && echo '@offlineSettings@' >"$settings") && systemctl daemon-reload && systemctl start kubelet; then
		while [ -z "$(unit_pid "$data")" ] && [ "$tries" -lt 50 ]; do
			tries=$((tries + 1))
			sleep 0.2
		done
		sleep 0.5 # the runtime ends a container whose start the kubelet has not seen to its end
	fi
	systemctl stop kubelet
	[ ! -e "$settings" ] || { rm -f "$settings" && systemctl daemon-reload; }
)
unit_launch() {
	if [ -e "${1%/*}/kube-apiserver.yaml" ]; then
		unit_without_kubelet unit_offline "$2" "$3"
	else
		unit_without_kubelet "$3"
	fi
}
unit_kubelet() (
	tries=0
	until [ ! -e @kubeletMark@ ] || answers 3,4 systemctl is-active kubelet >/dev/null || [ "$tries" -ge 300 ]; do
		tries=$((tries + 1))
		sleep 0.2
	done
	answers 3,4 systemctl is-active kubelet
)
