unit_logs() { if_exists ls -1dt @PodLogs@ | must head -n 1; }
unit_restarts() (
	restarts=0
	for log in "$(unit_logs)"/*.log; do
		number=${log##*/} number=${number%.log}
		[ -e "$log" ] && [ "$number" -gt "$restarts" ] && restarts=$number
	done
	echo "$restarts"
)
unit_facts() (
	pid='' state=inactive sub=dead load=not-found reload=no
	if [ -e "$unit_file" ]; then
		load=loaded pid=$(unit_pid "$unit_data")
		if [ -e "$unit_manifest" ]; then
			state=activating sub=waiting
			[ -n "$pid" ] && state=active sub=running
			[ "$(if_exists cat "$unit_manifest")" = "$(if_exists cat "$unit_file")" ] || reload=yes
		elif [ -n "$pid" ]; then
			state=deactivating sub=stopping
		fi
	fi
	restarts=$(unit_restarts)
	printf '%s\n' "LoadState=$load" "ActiveState=$state" "SubState=$sub" Result=success UnitFileState=enabled "MainPID=${pid:-0}" "NeedDaemonReload=$reload" "NRestarts=$restarts"
)
unit_put() (
	unit_copy=${unit_manifest%/*/*}/.muster-${unit_manifest##*/}
	(umask 077 && cat "$unit_file" >"$unit_copy") && sync "$unit_copy" && mv -fT "$unit_copy" "$unit_manifest"
)
unit_remove() { rm -f "$unit_manifest" && unit_end "$unit_data"; }
unit_replace() { unit_remove && unit_put; }
unit_start() {
	if [ -n "$(unit_logs)" ]; then
		unit_launch "$unit_manifest" "$unit_data" unit_put
	else
		unit_put
	fi
}
unit_stop() (
	[ -e "$unit_file" ] || exit 0
	pid=$(unit_pid "$unit_data") || exit
	[ -e "$unit_manifest" ] || [ -n "$pid" ] || exit 0
	unit_without_kubelet unit_remove
)
unit_restart() { unit_launch "$unit_manifest" "$unit_data" unit_replace; }
unit_enable() { :; }
unit_disable() { rm -f "$unit_file"; }
unit_reload() { systemctl daemon-reload; }
unit_log() (
	logs=$(unit_logs) last=$(unit_restarts)
	if [ -n "$logs" ]; then
		if_exists cat "$logs/$((last - 1)).log" "$logs/$last.log" | must tail -n "$1" |
			while read -r _ _ _ line; do printf '%s\n' "$line"; done
	fi
	[ -n "$(unit_pid "$unit_data")" ] && exit 0
	echo "from the journal of the kubelet:"
	must journalctl -u kubelet -n 200 --no-pager -o cat | search etcd | must tail -n 5
)
