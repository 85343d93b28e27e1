guard_target() (
	for name in member.json member/wal; do
		if [ -e "$1/$name" ]; then
			printf '%s\n' "$1/$name"
			exit 0
		fi
	done
	target=
	[ ! -L "$2" ] || target=$(must readlink "$2")
	case $target in
	"$1"/member*) printf '%s\n' "$target" ;;
	*) printf '%s\n' "$1/member" ;;
	esac
)
