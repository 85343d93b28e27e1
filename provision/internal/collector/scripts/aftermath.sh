# Prints one section for each thing that can still reboot the machine or restart a unit.
command_id=$1 command_mark=$2 reboot_mark=$3 variable=$4
[ "$(if_exists head -n 1 "$command_mark")" = "$command_id" ] || section rebooted
# A reboot is scheduled, then delayed, and then under way. In this order no change of state is missed.
if [ -e /run/systemd/shutdown/scheduled ]; then
	section scheduled "$(answers 1,2 grep -s '^USEC=' /run/systemd/shutdown/scheduled)"
fi
if answers 3,4 systemctl is-active systemd-logind.service >/dev/null; then
	# A failure of busctl is an answer: logind ends early in a shutdown.
	case $(busctl --timeout=5 get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager \
		PreparingForShutdown) in
	"b true") section delayed ;;
	"b false") ;;
	*) section logind-silent ;;
	esac
fi
[ "$(answers 1 systemctl is-system-running)" != stopping ] || section stopping
[ ! -e "$reboot_mark" ] || section asked
must systemctl list-jobs --no-legend | while read -r id unit _; do
	case $id in [0-9]*) section job "$unit" ;; esac
done
for unit in /run/systemd/transient/*.timer /run/systemd/transient/*.service; do
	if [ -e "$unit" ] && answers 3,4 systemctl is-active "${unit##*/}" >/dev/null; then section transient "${unit##*/}"; fi
done
answers 1,2 grep -lsF -e "$variable=$command_id" /proc/[0-9]*/environ | while read -r file; do
	file=${file%/*}
	section process "${file##*/}"
done
