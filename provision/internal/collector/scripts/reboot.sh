# These functions keep the file $muster_reboot_mark for as long as the command has asked for a reboot.
muster_call() {
	muster_asks=
	case " $* " in
	" shutdown"*" -c "* | *" --when=cancel "*) rm -f "${muster_reboot_mark:?}" ;;
	*" --help "* | *" --show "* | *" --when=show "* | *" --dry-run "* | *" --wtmp-only "* | *" -w "* | *" -k "*) ;;
	" shutdown "* | " reboot "*) muster_asks=1 ;;
	*) case $(muster_verb "$@") in reboot | kexec) muster_asks=1 ;; esac ;;
	esac
	[ -z "$muster_asks" ] || touch "$muster_reboot_mark" 2>/dev/null || true
	muster_status=0
	(unset -f "$1"; "$@") || muster_status=$?
	# Above 128, the reboot itself may have ended the call.
	if [ -n "$muster_asks" ] && [ "$muster_status" -gt 0 ] && [ "$muster_status" -le 128 ]; then rm -f "$muster_reboot_mark"; fi
	return "$muster_status"
}
muster_verb() {
	shift
	for word in "$@"; do
		case $word in -*) ;; *) echo "$word" && return ;; esac
	done
}
if command -v reboot >/dev/null; then reboot() { muster_call reboot "$@"; }; fi
if command -v shutdown >/dev/null; then shutdown() { muster_call shutdown "$@"; }; fi
if command -v systemctl >/dev/null; then systemctl() { muster_call systemctl "$@"; }; fi
