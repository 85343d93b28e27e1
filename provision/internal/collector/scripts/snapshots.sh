# list_snapshots DIRECTORY CLUSTER prints the text of each manifest, and the size and the time of each other file.
# The retention may delete a file meanwhile.
list_snapshots() (
	[ -e "$1" ] || exit 0
	cd "$1" || exit
	for file in "$2"-* ".$2".*; do
		[ -e "$file" ] || continue
		printf '\nmuster file %s\n' "$file"
		case $file in
		"$2"-*.json) cat -- "$file" ;;
		*) stat -c '%s %Y' -- "$file" ;;
		esac || [ ! -e "$file" ] || exit
	done
)
