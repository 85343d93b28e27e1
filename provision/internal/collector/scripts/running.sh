mapping=$(answers 1,2 grep -ls /member/snap/db /proc/[0-9]*/maps)
for dir in /proc/[0-9]*; do
	{ read -r name <"$dir/comm"; } 2>/dev/null || continue # the process has ended
	case $name in
	etcd | kube-apiserver | kube-controller) ;;
	etcdctl | etcdutl | muster*) continue ;;
	*) case $mapping in *"$dir/maps"*) ;; *) continue ;; esac ;;
	esac
	print_process "$dir" "$name" || continue
	pid=${dir##*/}
	section environ "$pid"
	cat "$dir/environ" || { status=$? && [ -e "$dir/exe" ] && failed "$status" cat; } # a process that has ended has no exe
	# shellcheck disable=SC2154 # print_process sets it
	case $starter in 'unit '*) unit=${starter#* } ;; *) continue ;; esac
	section bound-by "$pid"; must systemctl show -p BoundBy --value "$unit"
	section transient "$pid"; must systemctl show -p Transient --value "$unit"
	section unit-text "$pid"
	# A unit keeps its process when its file is deleted.
	[ "$(must systemctl show -p LoadState --value "$unit")" = not-found ] || must systemctl cat "$unit"
done
for file in /etc/kubernetes/manifests/*; do
	if [ -f "$file" ]; then section manifest "$file"; if_exists cat "$file"; fi
done
