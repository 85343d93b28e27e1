# list_snapshots CLUSTER DIRECTORY... prints the text of each manifest, and the size and the time of each other file.
# The retention may delete a file meanwhile.
list_snapshots() (
	cluster=$1
	shift
	for dir in "$@"; do
		[ ! -e "$dir" ] || (cd "$dir") || exit
		for file in "$dir/$cluster"-* "$dir/.$cluster".*; do
			[ -e "$file" ] || continue
			printf '\nmuster file %s\n' "$file"
			case $file in
			"$dir/$cluster"-*.json) cat "$file" ;;
			*) stat -c '%s %Y' -- "$file" ;;
			esac || [ ! -e "$file" ] || exit
		done
	done
)
