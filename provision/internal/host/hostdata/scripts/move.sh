keep_unfinished() (
	n=1
	while [ -e "$2-part$n" ]; do n=$((n + 1)); done
	mv -fT "$1" "$2-part$n"
)
put_aside() (
	dir=$1 beside=${1%/*}/${2##*/} inside=$1/${2##*/} moving=$1/.muster-moving
	[ -d "$dir" ] && [ ! -e "$beside" ] && [ ! -e "$inside" ] || exit 0
	# The mv of uutils copies and deletes what it cannot rename.
	if [ ! -e "$moving" ] && ! is_mount_point "$dir" && mv -fT "$dir" "$beside" 2>/dev/null; then
		sync "${dir%/*}/"
		exit 0
	fi
	has_data "$dir" || exit 0
	for entry in "$moving"/* "$moving"/.[!.]*; do
		# A member has started since an earlier move was interrupted.
		if [ -e "$entry" ] && [ -e "$dir/${entry##*/}" ]; then keep_unfinished "$moving" "$inside"; fi
	done
	# shellcheck disable=SC2174 # the parent exists
	mkdir -p -m 0700 "$moving"
	for entry in "$dir/member.json" "$dir/member" "$dir"/* "$dir"/.[!.]*; do
		if [ "$entry" != "$moving" ] && is_data "$entry"; then mv -fT "$entry" "$moving/${entry##*/}"; fi
	done
	sync "$moving"
	mv -fT "$moving" "$inside"
	sync "$dir"
)
bring_back() (
	dir=$1 beside=${1%/*}/${2##*/} inside=$1/${2##*/} moving=$1/.muster-moving
	if [ -d "$beside" ]; then
		put_aside "$dir" "$3"
		mv -fT "$beside" "$dir"
	elif [ -d "$inside" ]; then
		put_aside "$dir" "$3"
		mv -fT "$inside" "$moving"
	fi
	if [ -d "$moving" ]; then
		for entry in "$moving"/.[!.]* "$moving"/*; do
			case ${entry##*/} in member | member.json) continue ;; esac
			move_out "$entry" "$dir"
		done
		move_out "$moving/member" "$dir"
		move_out "$moving/member.json" "$dir"
		rmdir "$moving"
	fi
	if [ -d "$dir" ]; then sync "$dir"; fi
)
move_out() {
	[ -e "$1" ] || [ -L "$1" ] || return 0
	if [ -e "$2/${1##*/}" ]; then
		echo "cannot move $1 back: $2/${1##*/} exists" >&2
		exit 1
	fi
	mv -fT "$1" "$2/${1##*/}"
}
