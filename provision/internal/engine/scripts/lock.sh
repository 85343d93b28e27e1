for pause in 0.1 0.4 0.5 1 1 0; do
	# shellcheck disable=SC2016 # for the inner shell
	flock -n "$1" sh -c '
		printf "%s\n" "$2" "$3" >"$1"
		echo locked
		while [ -n "$(timeout 120 head -n 1)" ]; do :; done
		: >"$1"
	' muster "$@" && exit 0
	[ $? -le 128 ] || exit
	sleep "$pause"
done
holder=$(cat "$1")
echo "held by ${holder:-a command that is ending}"
