count=$1
shift
for file in "$@"; do
	count=$((count - 1))
	process=${file#/proc/}
	if [ "$count" -ge 0 ]; then
		print_file "$file"
	elif [ ! -e "$file" ] && [ -d "/proc/${process%%/*}/root" ]; then
		section missing "$file"
	fi
done
