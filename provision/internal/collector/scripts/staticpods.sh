part now && date +%s
set -- /etc/kubernetes/manifests/* "$1"
[ -e "$1" ] || exit 0
while [ $# -gt 1 ]; do
	# A file may be moved away at any moment.
	if [ -f "$1" ] && changed=$(stat -L -c %Z "$1" 2>/dev/null); then
		part manifest && printf '%s\n' "$1" "$changed"
		head -c 262144 "$1" || [ ! -e "$1" ] || exit
	fi
	shift
done
part server && grep -E '^ *server: ' /etc/kubernetes/admin.conf 2>/dev/null
part logs && ls -1 /var/log/pods 2>/dev/null
part mounts && grep -hosE '/[0-9a-f]{32}/containers/[^/]+/' /proc/[0-9]*/mountinfo
journal() { journalctl -q -u kubelet --no-pager -o short-iso-precise "$@" 2>/dev/null; }
refusals() { grep -E 'Failed to admit pod|Pod admission denied' | tail -n 100 | cut -c 1-900; }
present=_SYSTEMD_INVOCATION_ID=$(systemctl show -p InvocationID --value kubelet 2>/dev/null)
part refusals && { journal "$present" | head -n 2000 && journal "$present" -n 2000; } | refusals
if [ "$1" -gt 0 ]; then part recent && journal --since "@$1" | refusals; fi
true
