ids=$4
is_own() {
	[ -e "$1" ] || { [ -z "$ids" ]; return; }
	grep -qF "\"member\": \"$2\"" "$1" || return
	for id in $ids; do grep -qF "\"clusterID\": \"$id\"" "$1" && return; done
	[ -z "$ids" ]
}
for file in "$1/$2"@SnapshotNames@ "$1/.$2".part "$1/.$2".part.age.part "$1/.$2".sent.json \
	"$1/.$2.$3".part "$1/.$2.$3".part.age.part "$1/.$2.$3".sent.json; do
	[ -e "$file" ] || continue
	if is_own "${file%.json}.json" "$3"; then echo "own $file"; else echo "other $file"; fi
done
