pattern=$1
uses() (
	text=$(search -v '^[[:space:]]*#')
	if printf '%s\n' "$text" | search -Eq -e "$pattern"; then exit 0; fi
	[ "$1" -gt 0 ] || exit 1
	for file in $(printf '%s\n' "$text" | search -Eo '/[A-Za-z0-9_./-]+'); do
		case $file in /dev/* | /proc/* | /sys/*) continue ;; esac
		[ -f "$file" ] || continue
		size=$(if_exists stat -L -c %s "$file") || continue
		if [ "$size" -lt 65536 ] && uses $(($1 - 1)) <"$file"; then exit 0; fi
	done
	exit 1
)
for file in /etc/crontab /etc/cron.*/* /var/spool/cron/* /var/spool/cron/*/*; do
	if [ -f "$file" ] && uses 2 <"$file"; then section job "$file"; fi
done
must systemctl list-units --type=timer --plain --no-legend | while read -r timer _; do
	case $timer in '' | musterd*) continue ;; esac
	unit=$(must systemctl show -p Unit --value "$timer")
	[ "$(must systemctl show -p LoadState --value "$unit")" = loaded ] || continue
	text=$(must systemctl cat "$unit")
	if printf '%s\n' "$text" | uses 2; then section job "$timer"; fi
done
