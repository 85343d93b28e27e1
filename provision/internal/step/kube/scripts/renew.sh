directory=$1
shift
files_of() {
	case $1 in
	*.conf) echo "/etc/kubernetes/$1" ;;
	*) printf '%s\n' "$directory/$1.crt" "$directory/$1.key" ;;
	esac
}
for_files() {
	files_of "$name" | while IFS= read -r file; do "$1" "$file" || exit; done
}
keep() { cp -p "$1" "$1.muster-old"; }
put_back() { mv -f "$1.muster-old" "$1"; }
drop() { rm -f "$1.muster-old"; }
trap '' HUP PIPE
for name in "$@"; do
	if ! for_files keep; then
		for_files drop
		exit 1
	fi
	if ! output=$(kubeadm certs renew "$name" --cert-dir "$directory" 2>&1); then
		for_files put_back
		printf '%s\n' "$output" >&2
		exit 1
	fi
	for_files sync && for_files drop || exit
done
