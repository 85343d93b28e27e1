print_file() {
	section changed "$1"
	if_exists stat -L -c %Y -- "$1"
	section certificates "$1"
	[ -f "$1" ] || return 0
	inside=
	while IFS= read -r line || [ -n "$line" ]; do
		case $line in *'BEGIN CERTIFICATE'*) inside=1 ;; esac
		[ -z "$inside" ] || printf '%s\n' "$line"
		case $line in *'END CERTIFICATE'*) inside= ;; esac
	done <"$1" || failed $? read
}
