# shellcheck disable=SC2030,SC2031 # each function has its own variables
image_id() (
	case $(image_tool) in
	# CRI-O gives the kubelet the ID without sha256:.
	podman) must unshare -m podman images --no-trunc -q "$1" | must cut -d : -f 2 ;;
	*)
		list=$(image_ctr images ls)
		digest=$(echo "$list" | search -F "$1 " | search -oE ' sha256:[0-9a-f]+ ') || exit 0
		echo "$list" | search -F "$digest" | search -oE '^sha256:[0-9a-f]+'
		;;
	esac | must head -n 1
)
image_record() { printf '%s/sha256-%s\n' "$1" "$(printf %s "$2" | must sha256sum | must cut -d ' ' -f 1)"; }
image_rules() (
	section image-settings
	flags=$(image_flags)
	image_settings "$flags"
	section image-pulls
	records=$(image_root "$flags")/image_manager
	[ -d "$records" ] && id=$(image_id "$1") && [ -n "$id" ] || exit 0
	begun=$(image_record "$records/pulling" "$1") ended=$(image_record "$records/pulled" "$id")
	if [ -e "$ended" ] && search -q '"nodePodsAccessible": *true' "$ended"; then exit 0; fi
	if [ -e "$begun" ] || [ -e "$ended" ]; then printf '%s\n' "$begun" "$ended"; fi
)
