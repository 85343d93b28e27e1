set -eu
umask 077
pending=$1
shift
for path in "$@"; do
	old=${path%/*}/.muster-old-${path##*/}
	[ "$pending" = pending ] && [ -e "$old" ] && continue
	rm -f "$old"
	[ -e "$path" ] || continue
	cat "$path" >"$old.new"
	mv -fT "$old.new" "$old"
	sync "$old"
done
