# Prints the units and the manifest that are to start a kube-apiserver, each after a line with its name and its state.
for unit in $(apiserver_units 2>/dev/null); do
	part unit
	echo "$unit $(systemctl is-active "$unit")"
	systemctl cat "$unit" 2>/dev/null
done
dir=/etc/kubernetes/manifests
if [ -e $dir/kube-apiserver.yaml ]; then
	part pod
	echo "$dir/kube-apiserver.yaml $(systemctl is-active kubelet)"
	cat $dir/kube-apiserver.yaml
elif [ -e $dir/kube-controller-manager.yaml ] && ! grep -qs -e --etcd-servers $dir/*; then
	part pod
	echo "$dir/kube-apiserver.yaml missing"
fi
true
