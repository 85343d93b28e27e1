if [ -L "$datadir" ]; then
	say data link
elif [ ! -d "$datadir" ]; then
	say data absent
elif has_data "$datadir" 2>/dev/null; then
	say data filled
else
	say data empty
fi
if [ "$probe" = probe ] && [ ! -L "$datadir" ] && ! has_data "$datadir" 2>/dev/null; then
	dir=$datadir
	while [ ! -d "$dir" ]; do dir=${dir%/*}; dir=${dir:-/}; done
	say sync "$(dd if=/dev/zero of="$dir/.muster-sync-probe" bs=4k count=@syncProbes@ oflag=dsync 2>&1 | tail -n 1)"
	rm -f "$dir/.muster-sync-probe"
fi
head -c 65536 "$datadir/member.json" 2>/dev/null | while read -r line || [ -n "$line" ]; do say member "$line"; done
[ -d "$datadir/member/snap" ] && say 'etcd data' yes
say_file 'copy of' "$datadir/@CopyMark@"
list_aside "$datadir" 2>/dev/null | while read -r copy; do say aside "$copy|$(du -sk "$copy" 2>/dev/null)"; done
each_working "$datadir" du -sk 2>/dev/null | while read -r size _; do say working "$size"; done
real=$(real_path "$datadir")
point=$(mount_of "$real" 2>/dev/null)
say mount "$point"
[ -n "$point" ] && [ "$point" = "$(readlink -f "$datadir")" ] && say 'mount point' yes
planned_mounts "$real" | while read -r point; do say fstab "$point"; done
say guard "$(readlink "$guard")"
say 'guard wanted' "$(guard_target "$datadir" "$guard")"
[ -L "$guard" ] && [ ! -e "$guard" ] && say 'guard refuses' yes
