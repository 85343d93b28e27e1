file=$1 id=$2 line=$3 kept=$4 creates=$5
dir=${file%/*}
if [ ! -d "$dir" ]; then
	[ "$creates" = true ] || exit 0
	install -d -m 755 "$dir" || exit
fi
exec 9<"$dir" # exec takes no lock of the host, so two runs may write at once
flock 9 || exit
umask 022
{
	grep -avF "\"$id\"" "$file" 2>/dev/null | tail -n "$kept"
	printf '%s\n' "$line"
} >"$file.new" && sync "$file.new" && mv -f "$file.new" "$file" && exit
rm -f "$file.new"
exit 1
