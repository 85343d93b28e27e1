(
	[ -z "$3" ] || [ -x "$3" ] || printf '\nmuster program %s\n' "$3"
	[ -z "$4" ] || for file in "${4%/*}"/*; do
		if [ "$file" != "$4" ] && [ -f "$file" ] && grep -Eq 'name"?: *.?etcd' <"$file"; then
			printf '\nmuster manifest %s\n' "$file"
			head -c 65536 "$file"
		fi
	done
	shift 4
	for dir in "$@"; do
		printf '\nmuster disk %s\n' "$dir"
		[ "$dir" != "${3-}" ] || while [ -n "${dir%/*}" ] && [ ! -d "$dir" ]; do dir=${dir%/*}; done
		[ -d "$dir" ] || continue
		df -Pk "$dir" 2>/dev/null
		df -Pi "$dir" 2>/dev/null
	done
)
printf '\nmuster settings\n'
