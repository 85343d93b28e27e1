unit=$1 directory=$2
section now; must date +%s
section upgrade; answers 3,4 systemctl is-active "$unit"
for name in apiserver apiserver-kubelet-client front-proxy-client; do
	print_file "$directory/$name.crt"
done
for name in admin super-admin controller-manager scheduler; do
	file=/etc/kubernetes/$name.conf
	[ -e "$file" ] || continue
	section changed "$file"; must stat -L -c %Y -- "$file"
	section embedded "$file"; answers 1 grep -F -e client-certificate-data: "$file"
done
