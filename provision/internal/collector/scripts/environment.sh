# other_manifests FILE prints the manifests beside the member's that may have a pod of the same name.
other_manifests() {
	for file in "${1%/*}"/*; do
		if [ "$file" = "$1" ] || [ ! -f "$file" ]; then continue; fi
		section manifest "$file"
		if answers 1,2 grep -Eqs 'name"?: *.?etcd' "$file"; then if_exists head -c 65536 "$file"; fi
	done
}
# needs_program FILE names a program that is missing.
needs_program() { [ -x "$1" ] || section missing-program "$1"; }
# count_inodes MOUNT... prints a line for each file system.
count_inodes() { section inodes; must df -Pi "$@"; }
