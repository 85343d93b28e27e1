set -eu
umask 077
target=$1 mode=$2 owner=$3 want=$4
dir=${target%/*}
new=$dir/.muster-new-${target##*/}
trap 'rm -f "$new"' EXIT
@content@
got=$(@hash@ < "$new")
got=${got%% *}
if [ "$got" != "$want" ]; then
	rm -f "$new"
	echo "$target: sha256 is $got after the transfer, not $want" >&2
	exit 1
fi
chown "$owner" "$new"
chmod "$mode" "$new"
sync "$new"
@check@
mv -fT "$new" "$target"
trap - EXIT
sync "${dir:-/}"
