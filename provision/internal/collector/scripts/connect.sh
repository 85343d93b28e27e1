# Connects as a kube-apiserver does. The key stays on this machine. $1 to $3
# are its CA, certificate and key. Each further argument is CHECK,NAME,ADDRESS of an endpoint.
ca=$1 cert=$2 key=$3 root=${root:?}
shift 3
handshake() {
	printf 'GET /version HTTP/1.0\r\n\r\n' |
		timeout 4 openssl s_client -quiet -verify_quiet -verify_return_error -partial_chain -auth_level 0 -no-CApath \
			-CAfile "$(seen "$ca")" -cert "$(seen "$cert")" -cert_chain "$(seen "$cert")" -key "$(seen "$key")" -pass pass: \
			"$1" "$2" -connect "$3" 2>&1
}
try() {
	ran=$([ ! -e "$root" ] || echo yes)
	said=$(handshake "$@")
	status=$?
	# The files of a process vanish when it ends.
	if [ -n "$ran" ] && [ ! -e "$root" ]; then
		said=$(handshake "$@")
		status=$?
	fi
	# cut writes its short output at once, which keeps the sections of several endpoints apart.
	{
		section handshake "$3"
		[ "$status" = 0 ] || failed "$status" openssl
		printf '%s\n' "$said" | must tail -n 12
	} | must cut -c 1-300
}
section connections
for word in "$@"; do
	rest=${word#*,}
	try "${word%%,*}" "${rest%,*}" "${rest#*,}" &
done
wait
