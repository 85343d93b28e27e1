section now; must date +%s
set -- /etc/kubernetes/manifests/* "$1"
[ -e "$1" ] || exit 0
while [ $# -gt 1 ]; do
	# A file may be moved away at any moment.
	if [ -f "$1" ] && section changed "$1" && if_exists stat -L -c %Z "$1"; then
		section manifest "$1"; if_exists head -c 262144 "$1"
	fi
	shift
done
section server; [ ! -e /etc/kubernetes/admin.conf ] || search -E '^ *server: ' /etc/kubernetes/admin.conf
section logs; if_exists ls -1 /var/log/pods
section mounts; answers 1,2 grep -hosE '/[0-9a-f]{32}/containers/[^/]+/' /proc/[0-9]*/mountinfo
journal() { must journalctl -q -u kubelet --no-pager -o short-iso-precise "$@"; }
refusals() { search -E 'Failed to admit pod|Pod admission denied' | must tail -n 100 | must cut -c 1-900; }
section refusals
present=_SYSTEMD_INVOCATION_ID=$(must systemctl show -p InvocationID --value kubelet)
{ journal "$present" | must head -n 2000 && journal "$present" -n 2000; } | refusals
if [ "$1" -gt 0 ]; then section recent; journal --since "@$1" | refusals; fi
