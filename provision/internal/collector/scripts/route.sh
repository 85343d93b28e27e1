# Prints the route to the name or address $1, and the neighbour that is its first hop.
# shellcheck disable=SC2046,SC2086 # splits the words
command -v ip >/dev/null || exit 0
case $1 in *:*) ;; *[a-z]*) set -- $(answers 2 timeout 3 getent ahosts "$1") ;; esac
[ -n "${1-}" ] || exit 0
section route
route=$(must ip route get "$1") || exit 0
printf '%s\n' "$route"
case $route in *" via "*) set -- ${route#* via } ;; esac
case $route in *" dev "*) set -- "$1" ${route#* dev } && section neighbour && must ip neigh show "$1" dev "$2" ;; esac
