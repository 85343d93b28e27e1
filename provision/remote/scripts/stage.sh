umask 077
command -v flock >/dev/null || { echo "flock is not installed"; exit 1; }
for old in /var/tmp/muster-upload.* "$HOME"/.muster-upload.*; do
	flock -n "$old/lock" rm -rf "$old" 2>/dev/null
done
for _ in 1 2 3 4 5 6 7 8 9 10; do
	dir=$(mktemp -d /var/tmp/muster-upload.XXXXXX 2>/dev/null || mktemp -d "$HOME/.muster-upload.XXXXXX" 2>&1) || { echo "$dir"; exit 1; }
	# shellcheck disable=SC2016 # for the inner shell
	flock "$dir/lock" sh -c '[ -e "$1/lock" ] || exit 1; echo "$1"; cat >/dev/null; rm -rf "$1"' muster "$dir" 2>/dev/null && exit
done
echo "other runs of muster removed it 10 times"
exit 1
