# These functions print what would keep a kube-apiserver from starting. $root is the root directory of its process.
seen() { if [ -e "${root:?}$1" ]; then printf %s "$root$1"; else printf %s "$1"; fi; }
needs() {
	section obstacle "$1"
	[ ! -e "$root$1" ] && [ ! -e "$1" ] || return 0
	[ -L "$root$1" ] || printf '%s\n' "$1 is missing" # a link in a pod can lead nowhere on the host
	return 1
}
needs_pem() {
	needs "$1" || return 0
	answers 1,2 grep -qs -e '^-----END' "$root$1" "$1" || printf '%s\n' "$1 has no certificate or key"
}
needs_pair() {
	command -v openssl >/dev/null && [ -e "$(seen "$1")" ] && [ -e "$(seen "$2")" ] || return 0
	section obstacle "$1 and $2"
	certified=$(must openssl x509 -noout -pubkey -in "$(seen "$1")") || return 0
	held=$(must openssl pkey -pubout -passin pass: -in "$(seen "$2")") || return 0
	[ "$certified" = "$held" ] || printf '%s\n' "$1 does not belong to $2"
}
needs_unit() {
	section obstacle "$1"
	case $(must systemctl show -p LoadState --value "$1") in
	not-found | bad-setting | error | masked) printf '%s\n' "$1 is missing, masked or invalid" ;;
	esac
}
# read_once FILE TIME SUM is for a file that only a start can try. SUM begins its checksum at that time, if that is known.
read_once() {
	needs "$1" || return 0
	section untested "$1"
	[ -z "$3" ] || case $(if_exists sha256sum "$(seen "$1")") in "$3"*) return 0 ;; esac
	if [ "$2" -gt 0 ] && changed=$(if_exists stat -L -c %Y "$(seen "$1")") && [ "$changed" -gt "$2" ]; then printf '%s\n' "$1"; fi
}
