# Prints a picture of this machine in the form in which the machine keeps it, one item in a line:
# KIND, OWNER, NAME, VALUE and perhaps a time, with tabs between them.
# With $1 = keep it replaces the picture in the file $2, with own only what muster installs, and otherwise it also prints
# that one. The other arguments are the units and manifests of the members.
# The owner of an item is the unit or manifest that reads it at its start.
mode=$1 kept=$2
shift 2
[ -r /proc/sys/kernel/random/boot_id ] || exit 0
tab=$(printf '\t')
item() { printf '%s\t%s\t%s\t%s\n' "$1" "$2" "$3" "${4-}"; }
each() { while read -r line; do item "$1" '' "$line"; done; }
# each_of_kinds is each for several kinds, so that they need one filter. A line @KIND LIMIT begins a kind.
each_of_kinds() {
	while read -r line; do
		case $line in @*) kind=${line%% *} left=${line#* } && continue ;; esac
		case $kind$line in
		@address*temporary*) continue ;;
		@address*) line=${line%%\\*} && line=${line%"${line##*[! ]}"} ;;
		esac
		[ $((left -= 1)) -lt 0 ] || item "${kind#@}" '' "$line"
	done
}
of_pods='veth|cali|lxc[0-9a-f_]|cilium|flannel|cni0|tunl0|vxlan.calico|weave|kube-|nodelocaldns|eni[0-9a-f]{8}|antrea|ovn-'
without_pods() { search -Ev "(^[0-9]+: |dev )($of_pods)|proto (bird|80)|fe80::[^ ]*/64"; }

# flag prints a value only if it cannot be a secret. Four digits of a checksum show a change, and give no secret away.
flag() {
	name=${2%%=*} value=${2#"${2%%=*}"} value=${value#=}
	case $name=$value in
	*file=/* | *dir=/* | *path=/* | *config=/* | *client-key=/* | *client-certificate=/* | *authority=/*) case $name in *log-*) ;; *) paths="$paths $value" ;; esac ;;
	*[@?]* | *secret*=* | *password*=* | *token*=* | *key*=*) hide ;;
	*= | *=true | *=false | *-urls=* | --etcd-servers*=* | --initial-cluster=* | --name=*) ;;
	*=*[!0-9.:/,hms]*) hide ;;
	esac
	item flag "$1" "$name" "$value"
}
hide() { value=$(printf %s "$value" | must sha256sum) && value="(hidden ${value%"${value#????}"})"; }

# shellcheck disable=SC2086 # the lists are split at spaces
describe() {
	case $1 in
	/*)
		[ -e "$1" ] || return 0
		sources=$1 paths='' pod=${1##*/}
		item run "$1" '' "$(if_exists ls -1t /var/log/pods/kube-system_"${pod%.*}"-*/*/*.log | must head -n 1)"
		;;
	*)
		shown=$(must systemctl show -p FragmentPath -p DropInPaths -p EnvironmentFiles -p InvocationID -p UnitFileState -p ExecStart "$1")
		sources='' paths=''
		while IFS='=' read -r name value; do
			case $name in
			FragmentPath | DropInPaths) sources="$sources $value" ;;
			EnvironmentFiles) sources="$sources ${value%% *}" ;;
			ExecStart) value=${value#*path=} && if_exists stat -L -c "program$tab$1$tab%n$tab%U:%G %a, %s bytes$tab%Z" "${value%% *}" ;;
			InvocationID) item run "$1" '' "$value" ;;
			UnitFileState) [ -z "$value" ] || item unit '' "$1" "$value" ;;
			esac
		done <<END
$shown
END
		for file in "/etc/systemd/system/$1.d"/*.conf; do sources="$sources $file"; done
		;;
	esac
	set -f
	last=
	flags='(^|[[:space:]"=])--[a-z][a-z0-9-]*([= ][^-" \\][^" \\]*)?'
	for word in $(answers 1,2 grep -hsv '^ *#' $sources /dev/null | search -oE -e "$flags") --; do
		word=${word#[\"=]}
		case $word in
		--*) [ -z "$last" ] || flag "$1" "$last"; last=$word ;;
		*) last=$last=$word ;;
		esac
	done
	files=
	for file in $sources $paths; do
		[ ! -f "$file" ] || files="$files $file"
		[ ! -d "$file" ] || if_exists stat -L -c "file$tab$1$tab%n$tab%U:%G %a" "$file"
		[ ! -d "$file" ] || item place "$1" "$file" "$(must readlink -f "$file")"
	done
	if [ -n "$files" ]; then
		if_exists stat -L -c "file$tab$1$tab%n$tab%U:%G %a$tab%Z" $files
		if_exists sha256sum $files | while read -r sum file; do item content "$1" "$file" "${sum%"${sum#????????}"}"; done
	fi
	set +f
}

picture() {
	item boot '' '' "$(must cat /proc/sys/kernel/random/boot_id)$tab$(search '^btime ' /proc/stat | must cut -d ' ' -f 2)"
	item kernel '' '' "$(must uname -r)"
	item hostname '' '' "$(must uname -n)"
	if command -v ip >/dev/null; then
		{
			echo @interface 100000 && must ip -o link show
			echo @address 100000 && must ip -o address show
			echo @route 500 && must ip -o -4 route show
			if [ -r /proc/net/if_inet6 ] && read -r _ </proc/net/if_inet6; then must ip -o -6 route show; fi
		} | without_pods | each_of_kinds
		must ip rule show | must head -n 100 | each rule
	fi
	answers 1,2 grep -hsE '^(nameserver|search|hosts:)' /etc/resolv.conf /etc/nsswitch.conf | must tr '\t' ' ' | each resolver
	answers 1,2 grep -sE '^[0-9a-f:]' /etc/hosts | must cut -d '#' -f 1 | must head -n 500 | must tr '\t' ' ' | each hosts
	for owner in "$@" kubelet.service /etc/kubernetes/manifests/kube-apiserver.yaml $(apiserver_units); do describe "$owner"; done
	search -Ev '^[^ ]+ /(run|proc|sys|dev|snap|var/lib/(kubelet|docker|containerd|containers))[/ ]' /proc/1/mounts | must head -n 200 |
		while read -r device point type options _; do item mount '' "$point" "$device $type $options"; done
}

section now
now=$(picture "$@")
item time '' '' "$(must date +%s)"
printf '%s\n' "$now"
section kept
if [ "$mode" = own ]; then
	[ -s "$kept" ] || exit 0
	umask 077
	own="$tab(${1:-none}|/etc/kubernetes/pki/(etcd/ca.crt|apiserver-etcd-client.(crt|key)))$tab"
	{ search -Ev "$own" "$kept"; printf '%s\n' "$now" | search -E "$own"; } >"$kept.new"
	must touch -r "$kept" "$kept.new" && must mv -f "$kept.new" "$kept"
elif [ "$mode" != keep ]; then
	[ ! -s "$kept" ] || { item time '' '' "$(must stat -c %Y "$kept")" && must cat "$kept"; }
elif [ "$now" != "$(if_exists cat "$kept")" ]; then
	umask 077
	{ printf '%s\n' "$now" >"$kept.new" || failed $? sh; } && must mv -f "$kept.new" "$kept"
fi
