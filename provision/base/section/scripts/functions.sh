section() {
	section_title="$1 ${2-}"
	printf '%s%s\n' "${section_mark-}" "$section_title"
}
section_report() {
	[ -z "${section_mark-}" ] || printf '%s%s %s %s %s\n' "$section_mark" "$1" "$2" "${3##*/}" "${section_title-}" >&2
	return "$2"
}
failed() { section_report 0 "$1" "$2"; }
must() { "$@" || failed $? "$1"; }
answers() {
	section_answers=$1
	shift
	section_report begin 0 "$1"
	"$@" || section_report "$section_answers" $? "$1"
}
search() { answers 1 grep "$@"; }
if_exists() { if [ -n "${section_mark-}" ]; then answers missing "$@"; else "$@" 2>/dev/null; fi; }
