section data
if [ -L "$datadir" ]; then
	echo link
elif has_data "$datadir"; then
	echo filled
else
	# A pattern and test -d also find nothing on a broken disk.
	if_exists ls -A "$datadir" >/dev/null
	if [ -d "$datadir" ]; then echo empty; else echo absent; fi
	if [ "$probe" = probe ]; then
		section sync
		nearest "$datadir"
		if said=$(dd if=/dev/zero of="$dir/.muster-sync-probe" bs=4k count=@syncProbes@ oflag=dsync 2>&1); then
			printf '%s\n' "${said##*"$newline"}"
		else
			status=$?
			printf '%s\n' "${said%%"$newline"*}" >&2
			failed "$status" dd
		fi
		must rm -f "$dir/.muster-sync-probe"
	fi
fi
if [ -e "$datadir/member.json" ]; then section member; if_exists head -c 65536 "$datadir/member.json"; fi
[ ! -d "$datadir/member/snap" ] || section etcd-data
section_of_file copy-of "$datadir/@CopyMark@"
size_of() { section "$1" "$2"; if_exists du -sk "$2" || :; } # the section has the failure
each_aside "$datadir" size_of aside
each_working "$datadir" size_of working
section real-path
real=$(real_path "$datadir")
printf '%s\n' "$real"
section planned-mounts; planned_mounts "$real"
section guard; [ ! -L "$guard" ] || must readlink "$guard"
section guard-wanted; guard_target "$datadir" "$guard"
if [ -L "$guard" ] && [ ! -e "$guard" ]; then section guard-refuses; fi
