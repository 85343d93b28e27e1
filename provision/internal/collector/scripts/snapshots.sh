# list_snapshots CLUSTER DIRECTORY... prints the text of each manifest, and the size and the time of each other file.
# The retention may delete a file meanwhile.
list_snapshots() (
	cluster=$1
	shift
	section snapshot-directories
	if_exists ls -A -- "$@" >/dev/null # a pattern also finds nothing in a directory that cannot be read
	for dir in "$@"; do
		[ ! -f "$dir" ] || (must cd "$dir") # a file in its place is no empty directory
		for file in "$dir/$cluster"-* "$dir/.$cluster".*; do
			[ -e "$file" ] || continue
			section snapshot-file "$file"
			case $file in
			"$dir/$cluster"-*.json) if_exists cat "$file" ;;
			*) if_exists stat -c '%s %Y' -- "$file" ;;
			esac
		done
	done
)
