image_flags() {
	kubelets=
	! command -v ps >/dev/null || kubelets=$(answers 1 ps -C kubelet -o pid=,args=) || kubelets=
	{ [ -n "$kubelets" ] && printf '%s\n' "$kubelets" | search "^ *$(must systemctl show -p MainPID --value kubelet) "; } ||
		if_exists cat /var/lib/kubelet/kubeadm-flags.env
}
image_settings() (
	config=/var/lib/kubelet/config.yaml dropins='' last=''
	for word in $1; do
		case "$last $word" in
		'--config '* | *' --config='*) config=${word#--config=} ;;
		'--config-dir '* | *' --config-dir='*) dropins=${word#--config-dir=} ;;
		esac
		last=$word
	done
	for file in /var/lib/kubelet/instance-config.yaml "$config"; do
		image_document "$file"
	done
	[ -z "$dropins" ] || image_dropins "$dropins"
)
image_document() { [ ! -e "$1" ] || ! must cat "$1" || printf '\n%s\n' ---; }
image_dropins() (
	for entry in "$1"/*; do
		if [ -d "$entry" ] && [ ! -L "$entry" ]; then
			image_dropins "$entry"
		elif [ "${entry%.conf}" != "$entry" ]; then
			image_document "$entry"
		fi
	done
)
image_root() (
	root=$(echo "$1" | search -oE -e '--root-dir[= ][^ "]+' | must tail -n 1)
	root=${root#--root-dir?}
	echo "${root:-/var/lib/kubelet}"
)
