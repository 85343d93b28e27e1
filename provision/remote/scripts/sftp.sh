file=$1 unpack=$2 login=$3 PATH=$PATH:$4
server=$(command -v sftp-server) || server=
: >"$file" || exit
serve() {
	if [ -n "$server" ]; then
		printf 'pipe %s\000' "$1"
		"$server" -e 2>/dev/null
	else
		printf 'subsystem %s\000' "$1"
		cat >/dev/null
	fi
}
drain() {
	$unpack >"$file" && return 0
	head -c 1 >/dev/null
	return 1
}
through() {
	mkfifo -m 600 "$1/pipe" || return 1
	[ -n "$server" ] || [ -z "$login" ] || { chown "$login" "$1/pipe" && chmod 711 "$1"; } || return 1
	drain <"$1/pipe" &
	served=0
	# shellcheck disable=SC2094 # it only prints the name
	serve "$1/pipe" 2>"$1/pipe" || served=$?
	wait $! && return $served
}
status=0
if [ -n "$server" ] && [ "$unpack" = cat ]; then
	printf 'file %s\000' "$file"
	"$server" -e || status=$?
else
	private=$(mktemp -d /tmp/muster-pipe.XXXXXX) || exit
	through "$private" || status=$?
	rm -rf "$private"
fi
[ "$unpack" != cat ] || [ -s "$file" ] || exit 1
exit $status
