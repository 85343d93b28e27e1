// Package engine carries out the ordered steps of an operation on the hosts of a
// cluster. It connects to the hosts, holds their locks, runs the hooks of the
// inventory and reports what happens. Every change to a host goes through
// Host.Change, which reports and counts it.
//
// # What a host is asked to run
//
// All scripts are POSIX sh, run by "sh -c SCRIPT muster ARG..." as the login
// user, or as root behind "sudo -n", "sudo -k -S" or "doas -n". They use these commands and
// no others, with these options:
//
//	[                    -e -d -f -L -S -n -z -s, = and !=
//	cat                  FILE, or standard input
//	chmod, chown         MODE FILE, OWNER:GROUP FILE; chown -R
//	command              -v NAME
//	chroot               DIR COMMAND ARG... (CRI-O)
//	ctr                  [-a SOCKET] -n k8s.io images ls -q, import [--no-unpack], label, rm; run --rm
//	cut                  -d: -f FIELDS FILE
//	date                 +%s%N
//	dd                   if= of= bs= count= oflag=dsync
//	df                   -Pk DIR
//	doas, sudo           -n COMMAND ARG...
//	echo, printf, exit, set -eu, shift, trap EXIT, trap '' SIGNAL, umask, read -r, case, for, while
//	env                  without arguments; -i PATH=DIRS COMMAND ARG...
//	flock                -n FILE COMMAND ARG...
//	getent               passwd NAME, group NAME, hosts NAME, ahosts NAME
//	grep                 [-E] [-o] [-q] [-v] PATTERN, of standard input
//	groupadd             --system [--gid ID] NAME
//	gzip                 -dc FILE
//	head                 -n N, -c N
//	id                   -u, -un
//	install              -d -m MODE -o OWNER -g GROUP DIR
//	journalctl           -u UNIT -n N --no-pager -q -o cat or json, --since @SECONDS,
//	                     --after-cursor CURSOR
//	kill                 PID
//	ln                   -sfn TARGET LINK
//	ls                   -A DIR, -1dt or -1tr FILE...
//	mkdir                -p DIR
//	mktemp               -d TEMPLATE
//	mv                   -fT FROM TO, -f FILE DIR/
//	podman               images --format, load -q -i, image exists, image mount, image
//	                     unmount, rmi, untag (CRI-O)
//	ps                   -C NAME -o pid=,args=
//	readlink             LINK
//	rm, rmdir            -f, -rf; rmdir DIR
//	sha256sum            [--] FILE..., or standard input
//	sleep                SECONDS
//	ss                   -Hltnp
//	stat                 [-L] -c FORMAT -- FILE... with %F %a %U %G %s %n
//	sync                 FILE, DIR
//	systemctl            --version, daemon-reload, enable, disable, start [--no-block],
//	                     stop, restart --no-block, reset-failed,
//	                     show -p PROPERTY... UNIT with LoadState ActiveState SubState
//	                     Result UnitFileState MainPID NeedDaemonReload NRestarts,
//	                     is-active UNIT, is-enabled UNIT
//	systemd-analyze      verify FILE
//	tail                 -n N, -n +N FILE
//	timeout              SECONDS COMMAND ARG...
//	uname                -m, -s
//	unshare              -m COMMAND ARG... (CRI-O)
//	useradd              --system [--uid ID] --gid GROUP --home-dir DIR --no-create-home --shell SHELL
//	                     --comment TEXT NAME
//	userdel, groupdel    NAME
package engine
