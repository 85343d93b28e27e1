file=$(readlink -f "$1") || exit
new=${file%/*}/.muster-new-${file##*/}
trap 'rm -f "$new"' EXIT
cp -p "$file" "$new" && cat >"$new" && [ "$(sha256sum <"$new")" = "$3  -" ] && sync "$new" || exit
[ "$(sha256sum <"$file")" = "$2  -" ] || { echo "$file has changed since muster read it" >&2; exit 1; }
[ "$(unit_kubelet)" = active ] || { echo "the kubelet does not run" >&2; exit 1; }
shift 3
swap() (
	mv -fT "$new" "$file" || exit
	[ -n "$1" ] || exit 0
@stopScript@
)
unit_without_kubelet swap "$@"
