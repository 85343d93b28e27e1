# shellcheck disable=SC2030,SC2031 # each function has its own variables
image_id() (
	case $(image_tool) in
	podman) unshare -m podman images --no-trunc -q "$1" | cut -d : -f 2 ;; # CRI-O gives the kubelet the ID without sha256:
	*)
		list=$(image_ctr images ls)
		digest=$(echo "$list" | grep -F "$1 " | grep -oE ' sha256:[0-9a-f]+ ') || exit 0
		echo "$list" | grep -F "$digest" | grep -oE '^sha256:[0-9a-f]+'
		;;
	esac | head -n 1
) 2>/dev/null
image_record() { printf '%s/sha256-%s\n' "$1" "$(printf %s "$2" | sha256sum | cut -d ' ' -f 1)"; }
image_rules() (
	flags=$(image_flags)
	printf '\nmuster kubelet\n'
	image_settings "$flags"
	records=$(image_root "$flags")/image_manager
	[ -d "$records" ] && id=$(image_id "$1") && [ -n "$id" ] || exit 0
	begun=$(image_record "$records/pulling" "$1") ended=$(image_record "$records/pulled" "$id")
	if { [ -e "$begun" ] || [ -e "$ended" ]; } && ! grep -qs '"nodePodsAccessible": *true' "$ended"; then
		printf '\nmuster pull\n%s\n%s\n' "$begun" "$ended"
	fi
)
