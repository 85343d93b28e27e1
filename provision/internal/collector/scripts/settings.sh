cat "/proc/$2/cmdline" 2>/dev/null
[ -n "$1" ] || exit 0
shown=$(systemctl show -p DropInPaths -p Restart "$1") || exit
restart=
for word in $shown; do
	case $word in
	Restart=*) restart=${word#Restart=} ;;
	*/*)
		file=${word#DropInPaths=}
		printf '\nmuster drop-in %s\n' "$file"
		[ ! -e "$file" ] || cat "$file" || exit
		;;
	esac
done
printf '\nmuster restart %s' "$restart"
