from=$1 to=$2 id=$3
rm -f "$from/@CopyMark@"
if has_data "$to" && [ "$(cat "$to/@CopyMark@")" != "$id" ]; then
	echo "$to is not empty" >&2
	exit 1
fi
umask 022
mkdir -p "${to%/*}/"
install -d -m 0700 -o "$4" -g "$5" "$to"
echo "$id" >"$to/@CopyMark@"
sync "$to/@CopyMark@"
for entry in "$to"/* "$to"/.[!.]*; do
	if is_data "$entry"; then rm -rf -- "$entry"; fi
done
for entry in "$from"/* "$from"/.[!.]*; do
	if is_data "$entry"; then cp -a "$entry" "$to/${entry##*/}"; fi
done
sync -f "$to"
