# Prints the units and the manifest that are to start a kube-apiserver, and the state of each.
for unit in $(apiserver_units); do
	section state "$unit"; answers 3,4 systemctl is-active "$unit"
	section unit "$unit"; must systemctl cat "$unit"
done
dir=/etc/kubernetes/manifests
if [ -e $dir/kube-apiserver.yaml ]; then
	section state $dir/kube-apiserver.yaml; answers 3,4 systemctl is-active kubelet
	section pod $dir/kube-apiserver.yaml; if_exists cat $dir/kube-apiserver.yaml
elif [ -e $dir/kube-controller-manager.yaml ] && ! answers 1,2 grep -qs -e --etcd-servers $dir/*; then
	section state $dir/kube-apiserver.yaml; echo missing
	section pod $dir/kube-apiserver.yaml
fi
