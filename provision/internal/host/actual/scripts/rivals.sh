socket_units() {
	while read -r line; do
		case $line in *'("musterd'*) continue ;; esac
		for port in $ports; do
			case $line in *":$port "*pid=*) ;; *) continue ;; esac
			pid=${line##*pid=}
			pid=${pid%%,*}
			section socket-unit "$pid"
			owner=$(if_exists cat "/proc/$pid/cgroup" | search -m 1 -E '/system.slice/.*[.]service$') || continue
			owner=${owner##*/}
			if [ "$(must systemctl show -p MainPID --value "$owner")" = "$pid" ] || [ "${owner#*etcd}" != "$owner" ]; then
				printf '%s\n' "$owner"
			fi
		done
	done
}
if command -v ss >/dev/null; then
	section sockets
	sockets=$(ss -Hltnp) || failed $? ss
	printf '%s\n' "$sockets"
	printf '%s\n' "$sockets" | socket_units
fi
etcd_settings() {
	must systemctl cat "$1"
	must systemctl show -p EnvironmentFiles --value "$1" | while read -r file _; do [ ! -e "$file" ] || must cat "$file"; done
}
for link in /etc/systemd/system/*.wants/*etcd*.service; do
	other=${link##*/}
	[ -L "$link" ] || continue
	[ ! -e "/etc/systemd/system/$other.d/muster.conf" ] || continue
	section other-unit "$other"
	[ "$(must systemctl show -p UnitFileState --value "$other")" = enabled ] || continue
	settings=$(etcd_settings "$other")
	settings=$(printf '%s\n' "$settings" | search -Ev '^ *[#;]')
	printf '%s\n' "$settings" | search -Eq '^ExecStart=(.*[/ ])?etcd([ "]|$)' || continue
	section enabled-etcd "$other"
	config=$(printf '%s\n' "$settings" | search -Eio 'config.file[= "]+/[^ "]+' | must tail -n 1)
	[ -z "$config" ] || settings=$(if_exists cat "/${config#*/}" | search -Ev '^ *#')
	printf '%s\n' "$settings" | search -Eio 'listen.(client|peer).urls[=: ]+[^ ]+'
done
