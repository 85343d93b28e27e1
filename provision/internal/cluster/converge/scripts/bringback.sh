set -eu
while [ -n "${1-}" ]; do
	old=${1%/*}/.muster-old-${1##*/}
	if [ -e "$old" ] && [ "$(sha256sum <"$old")" = "$(sha256sum <"$1")" ]; then
		rm -f "$old"
	elif [ -e "$old" ]; then
		chown "$2" "$old"
		chmod "$3" "$old"
		mv -fT "$old" "$1"
		echo "$1"
	fi
	shift 3
done
unit_reload
