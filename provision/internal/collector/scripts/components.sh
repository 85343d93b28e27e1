print_file "$1"
for dir in /proc/[0-9]*; do
	{ read -r name <"$dir/comm"; } 2>/dev/null || continue # the process has ended
	case $name in kube-apiserver | kube-controller | kube-scheduler) print_process "$dir" "$name" ;; esac
done
for name in kube-apiserver kube-controller-manager kube-scheduler; do
	[ -e "/etc/kubernetes/manifests/$name.yaml" ] || continue
	set -- /var/log/pods/kube-system_"$name"-*
	if [ -e "$1" ] && answers 3,4 systemctl is-active kubelet >/dev/null; then section pod "$name"; fi
done
