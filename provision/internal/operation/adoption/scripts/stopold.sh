set -eu
unit=$1 manifest=$2 kept=$3 data=$4 database=$4/member/snap/db new=$5 sealed=$6
[ -e "$new" ] || new=/dev/null
if [ -n "$manifest" ]; then
	if [ -e "$manifest" ] && [ "$(sha256sum <"$manifest")" != "$(sha256sum <"$new")" ]; then
		keep() { mv -fT "$manifest" "$kept" && sync "$kept" && unit_end "$data" ${sealed:+2}; }
		unit_without_kubelet keep
	fi
else
	if [ -n "$sealed" ]; then
		systemctl stop --job-mode=ignore-dependencies --no-block "$unit"
		sleep 0.5
		pid=$(systemctl show -p MainPID --value "$unit")
		[ "$pid" = 0 ] || kill -9 "$pid" || :
	fi
	systemctl stop --job-mode=ignore-dependencies "$unit"
	systemctl reset-failed "$unit" 2>/dev/null || :
	linked=$(readlink "/etc/systemd/system/$unit") || :
	systemctl disable "$unit" 2>/dev/null
	[ -z "$linked" ] || { ln -sfn "$linked" "/etc/systemd/system/$unit" && systemctl daemon-reload; }
fi
case $(unit_facts | grep ^ActiveState=) in
*=active | *=activating | *=reloading) exit 0 ;;
esac
if [ -e "$database" ]; then
	flock -w 120 "$database" sh -c : || { echo "the old etcd still has $database open"; exit 1; }
fi
