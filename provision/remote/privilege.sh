# shellcheck shell=sh
# Prints the user, and then how that user becomes root, or why not. sudo-rs is only named:
# PAM counts each of its calls with -n as a wrong password.
id -un || exit
uid=$(id -u) || exit
[ "$uid" != 0 ] || { echo root; exit; }
problem=
if command -v sudo >/dev/null 2>&1; then
	case $(sudo --version 2>&1) in
	'sudo-rs 0.2.'[0-4]) ;; # it lacks -p
	sudo-rs*) problem=sudo-rs ;;
	esac
	if [ -z "$problem" ] && problem=$(sudo -n true 2>&1); then
		echo sudo
		exit
	fi
	problem=${problem:-cannot become root}
fi
if command -v doas >/dev/null 2>&1; then
	if said=$(doas -n true 2>&1); then
		echo doas
		exit
	fi
	problem=${problem:-${said:-cannot become root}}
fi
printf '%s\n' "${problem:-neither sudo nor doas is installed}" | tail -n 1
