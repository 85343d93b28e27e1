package observed

import (
	"fmt"
	"strconv"
	"strings"

	"muster/provision/desired"
)

// Restrictions are the settings of a host that limit what muster can do there.
type Restrictions struct {
	// Programs, Data and Config are those of the directories of the programs, the data and the units.
	Programs, Data, Config DirRestrictions
	// TempDir replaces /var/tmp for a temporary program, if that cannot run there.
	TempDir string
	// NoForwarding says that muster cannot connect to a member through this host.
	NoForwarding bool
	Fapolicyd    Fapolicyd
}

// DirRestrictions are those of a directory, which need not exist.
type DirRestrictions struct {
	ReadOnly, NoExec bool
	// Closed is a directory on the path that the user of the server cannot enter.
	Closed string
}

// Fapolicyd is what fapolicyd says about the server program.
type Fapolicyd struct {
	Enforces bool
	// Integrity says that a trust entry is valid for one content only.
	Integrity bool
	// Trusted are the checksums in the trust entries of the program's path.
	Trusted []string
	// Allowed says that a rule names the program, its directory or its user.
	Allowed bool
}

func programVariables(p desired.Programs) string {
	return fmt.Sprintf("programs='%s' fixed=%t server='%s' client='%s'\n", p.Dir, p.Fixed, p.Server, p.Client)
}

// systemScript chooses the directory of the programs, and tells of the restrictions. Programs that
// are installed stay where they are.
//
// The identity differs between containers on one kernel by /run, and between clones of a running
// virtual machine by their addresses.
const systemScript = `mount_options() (
	[ -r /proc/self/mounts ] || exit 0
	dir=$1 best= found=
	while [ ! -d "$dir" ]; do dir=${dir%/*}; dir=${dir:-/}; done
	dir=$(readlink -f "$dir")
	grep -Ev '^[^ ]+ /(run|var/lib/kubelet)/' </proc/self/mounts | {
		while read -r _ point _ options _; do
			case $dir/ in
			"${point%/}"/*) [ "${#point}" -lt "${#best}" ] || best=$point found=$options ;;
			esac
		done
		echo ",$found,"
	}
)
takes_programs() {
	case $(mount_options "$1") in *,ro,* | *,noexec,*) return 1 ;; esac
	[ -d "$1" ]
}
has_programs() { [ -e "$1/$server" ] || [ -e "$1/$client" ]; }
closed_on() (
	dir=$1
	while [ -n "$dir" ]; do
		case $(stat -L -c '%U %G %a' -- "$dir" 2>/dev/null) in
		"$user "* | *" $group "*) ;;
		*[0246]) echo "$dir"; exit ;;
		esac
		dir=${dir%/*}
	done
)
if [ "$fixed" = false ]; then
	programs=` + desired.UsualProgramDir + ` other=` + desired.OtherProgramDir + `
	if ! has_programs "$programs" && { has_programs "$other" || ! takes_programs "$programs"; }; then
		programs=$other
		say 'program directory' "$programs"
	fi
fi
for dir in $(IFS=:; echo $PATH) /snap/bin /opt/bin /opt/*/bin; do
	for tool in "$dir/etcdctl" "$dir/etcdutl"; do
		[ -x "$tool" ] || continue
		case $(readlink -f "$tool") in */musterctl) ;; *) say 'other tool' "$tool" ;; esac
	done
done
say 'programs allow' "$(mount_options "$programs")|$(closed_on "$programs")"
say 'data allows' "$(mount_options "$datadir")|$(closed_on "${datadir%/*}")"
say 'config allows' "$(mount_options /etc/systemd/system)|"
if ! takes_programs /var/tmp; then
	for dir in /var/lib "$programs" /opt /run; do
		if takes_programs "$dir"; then say 'temporary directory' "$dir"; break; fi
	done
fi
[ ! -e /proc/self/ns/mnt ] || [ -e /proc/self/ns/user ] || say 'user namespaces' 0
[ ! -r /proc/sys/user/max_user_namespaces ] || say 'user namespaces' "$(cat /proc/sys/user/max_user_namespaces)"
if [ -r /proc/sys/kernel/random/boot_id ] && [ -r /proc/net/fib_trie ]; then
	say identity "$({ cat /proc/sys/kernel/random/boot_id /proc/net/fib_trie /proc/net/if_inet6; stat -c %d:%i /run; } 2>/dev/null | sha256sum)"
fi
if [ -r /etc/fapolicyd/fapolicyd.conf ] && systemctl is-active fapolicyd >/dev/null 2>&1; then
	grep -Eq '^ *permissive *= *1' </etc/fapolicyd/fapolicyd.conf || say fapolicyd enforces
	grep -Eq '^ *integrity *= *(size|ima|sha256)' </etc/fapolicyd/fapolicyd.conf && say fapolicyd integrity
	cat /etc/fapolicyd/*.rules 2>/dev/null | grep -Eq "^allow.* (path=$programs/$server|dir=$programs/?|uid=$user)( |\$)" && say fapolicyd allowed
	for file in /etc/fapolicyd/fapolicyd.trust /etc/fapolicyd/trust.d/*; do
		[ -f "$file" ] && grep -E "^$programs/$server " <"$file" | while read -r _ _ sum; do say trusted "$sum"; done
	done
fi
`

// addSystem takes over a line of systemScript.
func (f *Facts) addSystem(kind, value string) {
	r := &f.Restrictions
	switch kind {
	case "systemd": // "systemd 252 (252.39-1~deb12u1)"
		if fields := strings.Fields(value); len(fields) > 1 {
			f.Systemd, _ = strconv.Atoi(fields[1])
		}
		if f.Systemd < desired.SystemdComplete {
			f.System.OldSystemd = f.Systemd
		}
	case "program directory":
		f.System.ProgramDir = value
	case "user namespaces":
		f.System.NoUserNamespaces = f.System.NoUserNamespaces || value == "0"
	case "other tool":
		f.OtherTools = append(f.OtherTools, value)
	case "identity":
		f.Identity = value
	case "programs allow":
		r.Programs = parseDirRestrictions(value)
	case "data allows":
		r.Data = parseDirRestrictions(value)
	case "config allows":
		r.Config = parseDirRestrictions(value)
	case "temporary directory":
		r.TempDir = value
	case "fapolicyd":
		r.Fapolicyd.Enforces = r.Fapolicyd.Enforces || value == "enforces"
		r.Fapolicyd.Integrity = r.Fapolicyd.Integrity || value == "integrity"
		r.Fapolicyd.Allowed = r.Fapolicyd.Allowed || value == "allowed"
	case "trusted":
		r.Fapolicyd.Trusted = append(r.Fapolicyd.Trusted, value)
	}
}

func parseDirRestrictions(value string) DirRestrictions {
	options, closed, _ := strings.Cut(value, "|")
	return DirRestrictions{ReadOnly: strings.Contains(options, ",ro,"), NoExec: strings.Contains(options, ",noexec,"), Closed: closed}
}
