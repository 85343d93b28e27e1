numbered() {
	number=$2
	tail -n +$((number + 1)) "$1" 2>/dev/null | while read -r line; do
		number=$((number + 1))
		printf '%s %s %s\n' "$1" "$number" "$line"
	done
}
behind() {
	wanted=$1 from=$2
	# shellcheck disable=SC2045 # sorts by time
	for file in $(ls -1tr @PodLogs@/*.log 2>/dev/null); do
		if [ "$file" = "$wanted" ]; then
			numbered "$file" "$from"
			wanted=
		elif [ -z "$wanted" ]; then
			numbered "$file" 0
		fi
	done
}
while read -r file lines; do
	if [ -n "$file" ] && [ -e "$file" ]; then
		behind "$file" "$lines"
	elif [ -n "$1" ]; then
		behind "" 0 | tail -n "$1"
	else
		behind "" 0
	fi
	echo
done
