dir=$1 new=$2 aside=$3 owner=$4 wal=$5
collect() (
	into=$1
	shift
	for entry in "$@"; do
		[ -e "$entry" ] || continue
		# shellcheck disable=SC2174 # only the last directory holds data
		mkdir -p -m 0700 "$into"
		mv -fT "$entry" "$into/${entry##*/}"
		sync "$into/${entry##*/}"
		sync "$into"
	done
)
if [ "$dir" = "$6" ]; then
	put_aside "$dir" "$aside"
else
	collect "$aside" "$dir/member" "$dir/member.before-muster"
fi
collect "$dir" "$new/member"
if [ -n "$wal" ] && [ "$wal" != "$dir/member/wal" ]; then
	collect "$wal/${aside##*/}" "$wal"/*.wal
	collect "$wal" "$dir/member/wal"/*.wal
	rm -rf "$dir/member/wal"
	chown "$owner" "$wal"
fi
rmdir "$new"
chown "$owner" "$dir"
chmod 0700 "$dir"
sync "$dir"
