pattern=$1
uses() (
	text=$(grep -v '^[[:space:]]*#')
	if printf '%s\n' "$text" | grep -Eq -e "$pattern"; then exit 0; fi
	[ "$1" -gt 0 ] || exit 1
	for file in $(printf '%s\n' "$text" | grep -Eo '/[A-Za-z0-9_./-]+'); do
		case $file in /dev/* | /proc/* | /sys/*) continue ;; esac
		[ -f "$file" ] || continue
		[ "$(stat -L -c %s "$file")" -lt 65536 ] || continue
		if uses $(($1 - 1)) <"$file"; then exit 0; fi
	done
	exit 1
) 2>/dev/null
for file in /etc/crontab /etc/cron.*/* /var/spool/cron/* /var/spool/cron/*/*; do
	if [ -f "$file" ] && uses 2 <"$file"; then echo "$file"; fi
done
timers=$(systemctl list-units --type=timer --plain --no-legend) || exit
echo "$timers" | while read -r timer _; do
	case $timer in '' | musterd*) continue ;; esac
	if systemctl cat "$(systemctl show -p Unit --value "$timer")" 2>/dev/null | uses 2; then echo "$timer"; fi
done
