user=$1 dir=$2
shift 2
# look runs a command as root, and then as the user if root may not read the file.
look() {
	if said=$("$@" 2>&1); then
		printf '%s\n' "$said"
		return
	fi
	case $said in *"No such file"*) return 1 ;; esac
	if_exists runuser -u "$user" -- "$@"
}
section directory
look stat -L -c %F -- "$dir" || exit 0
if [ $# -gt 0 ]; then
	for object; do
		if look stat -c %s -- "$dir/$object" >/dev/null; then section object "$object"; fi
	done
	exit 0
fi
section type; look stat -f -c %T -- "$dir"
for folder in $(look ls -t -- "$dir" | search -E '^[0-9a-f.]+$'); do
	names=$(look ls -- "$dir/$folder")
	for kind in log snapshot; do
		name=$(echo "$names" | search -E "^$kind-.*[.](zst|age|db)$" | must tail -n 1)
		[ -z "$name" ] || { section object "$folder/$name"; exit 0; }
	done
done
