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
list_aside() (
	for stem in "$1" "$1/${1##*/}"; do
		for copy in "$stem"@RestoreMark@* "$stem"@ReplacedMark@*; do
			if [ -d "$copy" ]; then printf '%s\n' "$copy"; fi
		done
	done
)
mount_of() (
	dir=$1
	while [ ! -d "$dir" ]; do dir=${dir%/*}; dir=${dir:-/}; done
	df -Pk "$dir" | tail -n 1 | while read -r _ _ _ _ _ point; do printf '%s\n' "$point"; done
)
