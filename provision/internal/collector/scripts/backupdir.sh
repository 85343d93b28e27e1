user=$1
shift
# shellcheck disable=SC2016
look='dir=$1
shift
if ! kind=$(LC_ALL=C stat -L -c %F -- "$dir" 2>&1); then
	case $kind in *"No such file"*) exit 0 ;; esac
	echo "$kind" >&2
	exit 1
fi
if [ $# -gt 0 ]; then
	for object; do
		answer=$(LC_ALL=C stat -c %s -- "$dir/$object" 2>&1) && echo "object $object" && continue
		case $answer in *"No such file"*) ;; *) echo "$answer" >&2; exit 1 ;; esac
	done
	exit 0
fi
echo "type $(stat -f -c %T -- "$dir" 2>/dev/null)"
folders=$(ls -t -- "$dir") || exit 1
for folder in $(echo "$folders" | grep -E "^[0-9a-f.]+$"); do
	names=$(LC_ALL=C ls -- "$dir/$folder") || exit 1
	for kind in log snapshot; do
		name=$(echo "$names" | grep -E "^$kind-.*[.](zst|age|db)$" | tail -n 1)
		[ -z "$name" ] || { echo "object $folder/$name"; exit 0; }
	done
done'
if answer=$(sh -c "$look" muster "$@" 2>/dev/null); then
	echo "$answer"
else
	runuser -u "$user" -- sh -c "$look" muster "$@"
fi
