datadir=$1 tools=$2 user=$3 group=$4 record=$5 probe=$6 images=$7
shift 7
newline='
'
# nearest sets $dir to a directory, or to the one above it that exists.
nearest() {
	dir=$1
	while [ ! -d "$dir" ]; do dir=${dir%/*}; dir=${dir:-/}; done
}
section_of_file() { if [ -e "$2" ]; then section "$1"; if_exists cat "$2"; fi; }
unit_state() { if [ -d /run/systemd/system ] || [ -e "$record" ]; then section unit; unit_facts; fi; }
if [ -n "$images" ]; then section kubelet; unit_kubelet; fi
section clock; must date +%s%N
section machine; must uname -sm
if [ -n "$images" ]; then
	section image-tool
	tool=$(image_tool)
	command -v "$tool" >/dev/null || echo "$tool"
	if [ ! -e "$record" ]; then section ps; answers 1 ps -C etcd -o pid=,args= >/dev/null; fi
fi
section missing-tools
for tool in $tools; do
	command -v "$tool" >/dev/null || echo "$tool"
done
if [ -d /run/systemd/system ]; then section systemd; must systemctl --version; fi
if [ -n "$name" ]; then section address "$name"; answers 2 getent hosts "$name"; fi
section user; answers 2 getent passwd "$user"
section group; answers 2 getent group "$group"
if command -v ss >/dev/null; then section earlier-sockets; must ss -Hltnp; fi
unit_state
if [ -d /run/systemd/system ]; then section timer; must systemctl show -p ActiveState -p UnitFileState "$timer"; fi
if [ -n "$images" ]; then
	section runtime; image_unusable
	section images; image_facts
fi
@rivalsScript@
unit_state # once more: the sockets may be of a process that started since
@filesScript@
@systemScript@
@memoryScript@
@networkScript@
section disks
set --
for dir in "$datadir" "$programs" /var/tmp "${record%/*}" ${snapshots:+"$snapshots"}; do
	nearest "$dir"
	set -- "$@" "$dir"
done
must df -Pk "$@"
@dataScript@
section_of_file record "$record"
section_of_file restoring "$restoring"
section_of_file adoption "$adoption"
section_of_file last-seen "$last_seen"
section_of_file restart "$mark"
if [ -e "$operations" ]; then section operations; if_exists tail -n 10 "$operations"; fi
section clock; must date +%s%N
