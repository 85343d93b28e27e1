eviction_disk() {
	for dir in "$@"; do
		if [ -d "$dir" ]; then df -Pk "$dir" 2>/dev/null && return; fi
	done
}
eviction_rules() (
	[ -d /var/lib/kubelet ] && flags=$(image_flags) && [ -n "$flags" ] || exit 0
	printf '\nmuster eviction-flags\n%s\n' "$flags"
	printf '\nmuster eviction-settings\n'
	image_settings "$flags --config-dir="
	printf '\nmuster eviction-drop-ins\n'
	dropins=$(echo "$flags" | grep -oE -e '--config-dir[= ][^ "]+' | tail -n 1)
	[ -z "$dropins" ] || image_dropins "${dropins#--config-dir?}"
	root=$(image_root "$flags")
	printf '\nmuster nodefs\n'
	eviction_disk "$root"
	printf '\nmuster imagefs\n'
	eviction_disk /var/lib/containerd /var/lib/containers /var/lib/docker "$root"
)
