ss -Hltnp 2>/dev/null | while read -r line; do
	say socket "$line"
	case $line in *'("musterd'*) continue ;; esac
	for port in $ports; do
		case $line in *":$port "*pid=*) ;; *) continue ;; esac
		pid=${line##*pid=}
		pid=${pid%%,*}
		owner=$(grep -m 1 -E '/system.slice/.*[.]service$' "/proc/$pid/cgroup" 2>/dev/null) || continue
		owner=${owner##*/}
		if [ "$(systemctl show -p MainPID --value "$owner")" = "$pid" ] || [ "${owner#*etcd}" != "$owner" ]; then
			say 'socket unit' "$pid $owner"
		fi
	done
done
etcd_settings() {
	systemctl cat "$1"
	systemctl show -p EnvironmentFiles --value "$1" | while read -r file _; do cat "$file"; done
}
for link in /etc/systemd/system/*.wants/*etcd*.service; do
	other=${link##*/}
	[ -L "$link" ] || continue
	[ "$(systemctl is-enabled "$other" 2>/dev/null)" = enabled ] || continue
	[ ! -e "/etc/systemd/system/$other.d/muster.conf" ] || continue
	settings=$(etcd_settings "$other" 2>/dev/null | grep -Ev '^ *[#;]')
	printf '%s\n' "$settings" | grep -Eq '^ExecStart=(.*[/ ])?etcd([ "]|$)' || continue
	say 'enabled etcd' "$other"
	config=$(printf '%s\n' "$settings" | grep -Eio 'config.file[= "]+/[^ "]+' | tail -n 1)
	[ -z "$config" ] || settings=$(grep -Ev '^ *#' "/${config#*/}" 2>/dev/null)
	printf '%s\n' "$settings" | grep -Eio 'listen.(client|peer).urls[=: ]+[^ ]+' | while read -r line; do say 'etcd listens' "$line"; done
done
