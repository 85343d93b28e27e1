file=$1 line=$2 most=$3 creates=$4 known=$5
dir=${file%/*}
if [ ! -d "$dir" ]; then
	[ "$creates" = true ] || exit 0
	install -d -m 755 "$dir" || exit
fi
if [ -n "$known" ] && grep -qsF -e "$known" "$file"; then exit 0; fi
umask 022
printf '%s\n' "$line" >>"$file" || exit
if [ "$(grep -c . "$file")" -gt "$most" ]; then
	tail -n $((most / 2)) "$file" >"$file.new" && sync "$file.new" && mv -f "$file.new" "$file"
fi
sync "$file"
