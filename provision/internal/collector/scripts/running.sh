mapping=$(grep -ls /member/snap/db /proc/[0-9]*/maps 2>/dev/null)
for dir in /proc/[0-9]*; do
	{ read -r name <"$dir/comm"; } 2>/dev/null || continue
	case $name in
	etcd | kube-apiserver | kube-controller) ;;
	etcdctl | etcdutl | muster*) continue ;;
	*) case $mapping in *"$dir/maps"*) ;; *) continue ;; esac ;;
	esac
	print_process "$dir" "$name" || continue
	part environ; cat "$dir/environ" || [ ! -e "$dir/exe" ] || exit
	# shellcheck disable=SC2154 # print_process sets it
	case $starter in 'unit '*) unit=${starter#* } ;; *) continue ;; esac
	part 'unit text'; systemctl cat "$unit"
	part 'bound by'; systemctl show -p BoundBy --value "$unit"
	part transient; systemctl show -p Transient --value "$unit"
done
for file in /etc/kubernetes/manifests/*; do
	if [ -f "$file" ]; then part manifest; printf '%s\n' "$file"; cat "$file" || exit; fi
done
