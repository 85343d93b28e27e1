unit_facts() {
	must systemctl show -p LoadState -p ActiveState -p SubState -p Result -p UnitFileState -p MainPID -p NeedDaemonReload -p NRestarts \
		"$unit_name"
}
unit_start() {
	systemctl reset-failed "$unit_name" 2>/dev/null
	systemctl start --no-block "$unit_name"
}
unit_stop() { systemctl stop "$unit_name"; }
unit_restart() { unit_stop && unit_start; }
unit_enable() { systemctl enable "$unit_name"; }
unit_disable() { systemctl disable "$unit_name"; }
unit_reload() { systemctl daemon-reload; }
unit_log() { must journalctl -u "$unit_name" -n "$1" --no-pager -o cat; }
