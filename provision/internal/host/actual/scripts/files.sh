leads_to_listed() (
	target=$(readlink "$1")
	case $target in
	/*) ;;
	*) target=${1%/*}/$target ;;
	esac
	shift
	for path in "$@"; do
		[ "$path" != "$target" ] || [ -L "$path" ] || exit 0
	done
	exit 1
)
checksums() {
	for path in "$@"; do
		shift
		{ [ -L "$path" ] && leads_to_listed "$path" "$@"; } || set -- "$@" "$path"
	done
	checksum "$@" 2>/dev/null | while read -r sum path; do say sha256 "$sum|${path#\*}"; done
}
stat -c 'file|%F|%a|%U|%G|%n' -- "$@" 2>/dev/null
for path in "$@"; do
	if [ -L "$path" ]; then
		say link "$(readlink "$path")|$path"
		stat -L -c 'file|%F|%a|%U|%G|%n' -- "$path" 2>/dev/null
	fi
done
checksums "$@"
for path in "$@"; do
	case $path in
	*.crt | *.service | *.timer | *.yaml)
		if [ -f "$path" ]; then
			say text "$path"
			head -c 65536 "$path"
			printf '\nend of text|%s\n' "$path"
		fi
		;;
	esac
done
