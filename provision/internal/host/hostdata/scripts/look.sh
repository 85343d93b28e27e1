is_data() {
	case ${1##*/} in
	lost+found | reserve | .muster-sync-probe | @CopyMark@ | *@ReplacedMark@* | *@RestoreMark@*) return 1 ;;
	*@SafetySuffix@ | *@SnapshotSuffix@ | *@UnpackedSuffix@ | *@salvageSuffix@ | *@SalvagedSuffix@*) return 1 ;;
	esac
	[ -e "$1" ] || [ -L "$1" ]
}
has_data() (
	for entry in "$1"/* "$1"/.[!.]*; do
		if is_data "$entry"; then exit 0; fi
	done
	exit 1
)
each_aside() {
	aside_of=$1
	shift
	for aside_stem in "$aside_of" "$aside_of/${aside_of##*/}"; do
		for aside_copy in "$aside_stem"@RestoreMark@* "$aside_stem"@ReplacedMark@*; do
			if [ -d "$aside_copy" ]; then "$@" "$aside_copy"; fi
		done
	done
}
mount_of() (
	dir=$1
	while [ ! -d "$dir" ]; do dir=${dir%/*}; dir=${dir:-/}; done
	must df -Pk "$dir" | { read -r _ && read -r _ _ _ _ _ point && printf '%s\n' "$point"; }
)
is_mount_point() (
	point=$(mount_of "$1") && real=$(must readlink -f "$1") && [ "$point" = "$real" ]
)
