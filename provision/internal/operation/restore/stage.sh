# shellcheck shell=sh
# Moves the snapshot or the built store $2 into the data directory $1, with the ID $3 and the
# replaced clusters $4: a container sees nothing else. Both get the owner $5.
set -eu
dir=$1 source=$2 id=$3 replaces=$4 owner=$5
umask 077
describe() {
	printf '%s\n' "$id" >"$1/id"
	printf '%s\n' "$replaces" >"$1/replaces"
	chown -R "$owner" "$1"
	sync "$1/id"
	sync "$1/replaces"
	sync "$1"
}
mkdir -p "$dir"
chown "$owner" "$dir"
chmod 0700 "$dir"
if [ -d "$source" ]; then
	describe "$source"
	rm -rf "$dir/restore"
	mv -fT "$source" "$dir/restore"
else
	mkdir -p "$dir/restore"
	rm -f "$dir/restore/prepared.json"
	[ ! -e "$source" ] || mv -fT "$source" "$dir/restore/snapshot.db"
	[ -e "$dir/restore/snapshot.db" ] || { echo "$source is missing" >&2; exit 1; }
	describe "$dir/restore"
fi
sync "$dir"
sync "${dir%/*}/"
