# Prints the program $1 if it is missing, the age of the process $3 in seconds if it is known, and $2 lines of the log.
[ -e "$1" ] || section missing-program "$1"
# Field 22 of stat is the start, in hundredths of a second since the boot.
begun() {
	read -r stat <"/proc/$1/stat" || return
	# shellcheck disable=SC2086 # splits the fields
	set -- ${stat##*) }
	shift 19 && echo "$1"
} 2>/dev/null # the process has ended
if [ -r "/proc/$3/stat" ] && member=$(begun "$3") && now=$(begun self); then section age; echo $(((now - member) / 100)); fi
section log; unit_log "$2"
