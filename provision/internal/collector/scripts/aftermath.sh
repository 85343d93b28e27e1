# Prints one line for each thing that can still reboot the machine or restart a unit.
command_id=$1 command_mark=$2 reboot_mark=$3 variable=$4
[ "$(head -n 1 "$command_mark" 2>/dev/null)" = "$command_id" ] || echo rebooted
# A reboot is scheduled, then delayed, and then under way. In this order no change of state is missed.
[ ! -e /run/systemd/shutdown/scheduled ] || echo "scheduled $(grep '^USEC=' /run/systemd/shutdown/scheduled)"
if systemctl is-active systemd-logind.service >/dev/null 2>&1; then
	case $(busctl --timeout=5 get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager PreparingForShutdown 2>/dev/null) in
	"b true") echo delayed ;;
	"b false") ;;
	*) echo logind-silent ;;
	esac
fi
[ "$(systemctl is-system-running 2>/dev/null)" != stopping ] || echo stopping
[ ! -e "$reboot_mark" ] || echo asked
systemctl list-jobs --no-legend 2>/dev/null | while read -r id unit _; do
	case $id in [0-9]*) echo "job $unit" ;; esac
done
for unit in /run/systemd/transient/*.timer /run/systemd/transient/*.service; do
	if [ -e "$unit" ] && systemctl is-active "${unit##*/}" >/dev/null; then echo "transient ${unit##*/}"; fi
done
grep -lsF -e "$variable=$command_id" /proc/[0-9]*/environ 2>/dev/null | while read -r file; do
	file=${file%/*}
	echo "process ${file##*/}"
done
true
