set -eu
umask 077
new_of() { new=${1%/*}/.muster-new-${1##*/}; }
discard() {
	while [ $# -gt 0 ]; do
		new_of "$1"
		rm -f "$new"
		shift 5
	done
}
receive() {
	while [ $# -gt 0 ]; do
		new_of "$1"
		said=$(dd bs=1 count="$5" 2>&1 > "$new") || { echo "$said" >&2; return 1; }
		got=$(sha256sum < "$new")
		got=${got%% *}
		if [ "$got" != "$4" ]; then
			echo "$1: sha256 is $got after the transfer, not $4" >&2
			return 1
		fi
		chown "$3" "$new" && chmod "$2" "$new" && sync "$new" || return 1
		shift 5
	done
}
replace() {
	while [ $# -gt 0 ]; do
		new_of "$1"
		mv -fT "$new" "$1"
		shift 5
	done
}
flush() {
	while [ $# -gt 0 ]; do
		sync "${1%/*}"
		shift 5
	done
}
if ! receive "$@"; then
	discard "$@"
	exit 1
fi
replace "$@"
flush "$@"
