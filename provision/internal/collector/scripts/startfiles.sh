# These functions print what would keep a kube-apiserver from starting. $root is the root directory of its process.
seen() { if [ -e "${root:?}$1" ]; then printf %s "$root$1"; else printf %s "$1"; fi; }
fault() { part fault && printf %s "$1"; }
needs() {
	[ ! -e "$root$1" ] && [ ! -e "$1" ] || return 0
	[ -L "$root$1" ] || fault "$1 is missing" # a link in a pod can lead nowhere on the host
	return 1
}
needs_pem() {
	needs "$1" || return 0
	grep -qs -e '^-----END' "$root$1" "$1" || fault "$1 has no certificate or key"
}
needs_pair() {
	certified=$(openssl x509 -noout -pubkey -in "$(seen "$1")" 2>/dev/null) || return 0
	held=$(openssl pkey -pubout -passin pass: -in "$(seen "$2")" 2>/dev/null) || return 0
	[ "$certified" = "$held" ] || fault "$1 does not belong to $2"
}
needs_unit() {
	case $(systemctl show -p LoadState --value "$1" 2>/dev/null) in
	not-found | bad-setting | error | masked) fault "$1 is missing, masked or invalid" ;;
	esac
}
# read_once FILE TIME SUM is for a file that only a start can try. SUM begins its checksum at that time, if that is known.
read_once() {
	needs "$1" || return 0
	[ -z "$3" ] || case $(sha256sum <"$(seen "$1")") in "$3"*) return 0 ;; esac
	if [ "$2" -gt 0 ] && [ "$(stat -L -c %Y "$(seen "$1")")" -gt "$2" ]; then part untried && printf %s "$1"; fi
}
