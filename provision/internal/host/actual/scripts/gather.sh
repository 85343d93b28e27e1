datadir=$1 tools=$2 user=$3 group=$4 record=$5 probe=$6 images=$7
shift 7
@sayScript@
newline='
'
free() {
	dir=$2
	while [ ! -d "$dir" ]; do dir=${dir%/*}; dir=${dir:-/}; done
	space=$(df -Pk "$dir")
	say free "$1 ${space##*"$newline"}"
}
say_file() { if [ -e "$2" ]; then say "$1" "$(cat "$2" 2>/dev/null)"; else say "$1" ''; fi; }
[ -z "$images" ] || say kubelet "$(unit_kubelet)"
say clock "$(date +%s%N)"
say machine "$(uname -m)"
say kernel "$(uname -s)"
[ -z "$images" ] || tools="$tools $(image_tool)"
for tool in $tools; do
	command -v "$tool" >/dev/null 2>&1 || say missing "$tool"
done
[ -z "$images" ] || [ -z "$(ps -C etcd -o pid=,args= 2>&1 >/dev/null)" ] || say missing 'ps with the option -C'
if [ -d /run/systemd/system ]; then
	version=$(systemctl --version 2>/dev/null)
	say systemd "${version%%"$newline"*}"
fi
[ -z "$name" ] || getent hosts "$name" >/dev/null || say unresolved "$name"
say user "$(getent passwd "$user")"
say group "$(getent group "$group")"
ss -Hltnp 2>/dev/null | while read -r line; do say 'earlier socket' "$line"; done
unit_facts 2>/dev/null | while read -r line; do say unit "$line"; done
if [ -n "$images" ]; then
	say runtime "$(image_unusable)"
	image_facts | while read -r line; do say image "$line"; done
fi
say timer "$(systemctl is-active "$timer" 2>/dev/null)"
say timer "$(systemctl is-enabled "$timer" 2>/dev/null)"
command -v ss >/dev/null 2>&1 || say sockets unknown
@rivalsScript@
unit_facts 2>/dev/null | while read -r line; do say unit "$line"; done # once more: the sockets may be of a process that started since
@filesScript@
@systemScript@
@memoryScript@
@networkScript@
free data "$datadir"
free programs "$programs"
free uploads /var/tmp
@dataScript@
say_file record "$record"
say_file restoring "$restoring"
say_file adoption "$adoption"
tail -n 10 "$operations" 2>/dev/null | while read -r line; do say operation "$line"; done
[ -r "$last_seen" ] && read -r line <"$last_seen" && say last-seen "$line"
[ -e "$mark" ] && say restart "$(cat "$mark")"
say clock "$(date +%s%N)"
