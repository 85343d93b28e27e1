print_file "$1" || exit
for dir in /proc/[0-9]*; do
	{ read -r name <"$dir/comm"; } 2>/dev/null || continue
	case $name in kube-apiserver | kube-controller | kube-scheduler) print_process "$dir" "$name" ;; esac
done
for name in kube-apiserver kube-controller-manager kube-scheduler; do
	[ -e "/etc/kubernetes/manifests/$name.yaml" ] || continue
	set -- /var/log/pods/kube-system_"$name"-*
	if [ -e "$1" ] && systemctl is-active kubelet >/dev/null; then part pod; printf %s "$name"; fi
done
true
