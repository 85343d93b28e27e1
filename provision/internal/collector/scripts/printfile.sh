print_file() {
	part file
	printf '%s\n' "$(stat -L -c %Y -- "$1" 2>/dev/null)"
	[ -e "$1" ] || return 0
	inside=
	while IFS= read -r line || [ -n "$line" ]; do
		case $line in *'BEGIN CERTIFICATE'*) inside=1 ;; esac
		[ -z "$inside" ] || printf '%s\n' "$line"
		case $line in *'END CERTIFICATE'*) inside= ;; esac
	done <"$1"
}
