eviction_disk() {
	for dir in "$@"; do
		if [ -d "$dir" ]; then must df -Pk "$dir"; return; fi
	done
}
eviction_rules() (
	[ -d /var/lib/kubelet ] || exit 0
	section eviction-flags
	flags=$(image_flags) && [ -n "$flags" ] || exit 0
	printf '%s\n' "$flags"
	section eviction-settings; image_settings "$flags --config-dir="
	section eviction-drop-ins
	dropins=$(echo "$flags" | search -oE -e '--config-dir[= ][^ "]+' | must tail -n 1)
	[ -z "$dropins" ] || image_dropins "${dropins#--config-dir?}"
	section nodefs
	root=$(image_root "$flags")
	eviction_disk "$root"
	section imagefs; eviction_disk /var/lib/containerd /var/lib/containers /var/lib/docker "$root"
)
