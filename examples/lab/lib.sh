# Settings and functions shared by the scripts of this directory. Sourced by bash.
# shellcheck shell=bash disable=SC2034 # those scripts use the variables

# A second lab beside the first takes another name and another /24:
#   MUSTER_LAB_NAME=other MUSTER_LAB_NET=10.78.0 examples/lab/up
LAB_NAME=${MUSTER_LAB_NAME:-muster-lab}
LAB_NET=${MUSTER_LAB_NET:-10.77.0}

LAB_DIR=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")" && pwd)
LAB_STATE=$LAB_DIR/.state
STATE=$LAB_STATE/$LAB_NAME

# Debian keeps dockerd, debootstrap and iptables where only root looks.
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
export PATH

say() { printf '%s: %s\n' "$LAB_NAME" "$*" >&2; }

die() {
  printf 'error: %s\n' "$1" >&2
  [ $# -lt 2 ] || printf 'hint: %s\n' "$2" >&2
  exit 1
}

# as_root runs a command as root: directly, or through sudo without a prompt.
as_root() {
  if [ "$(id -u)" = 0 ]; then
    "$@"
  elif command -v sudo >/dev/null && sudo -n true 2>/dev/null; then
    sudo -n env PATH="$PATH" "$@"
  else
    die "root is needed to run: $*" "run this as root, or let $(id -un) use sudo without a password"
  fi
}

# docker is the docker client with the rights to reach its engine.
docker() {
  if [ "$(id -u)" = 0 ] || [ -w /var/run/docker.sock ]; then
    command docker "$@"
  else
    as_root docker "$@"
  fi
}

# use_engine keeps other labs from stopping the engine, until this script ends or closes
# descriptor 9. An engine that is stopped while it removes a network may not start again.
use_engine() {
  mkdir -p "$LAB_STATE"
  exec 9>>"$LAB_STATE/engine.lock"
  flock --shared 9
}

# wait_for SECONDS COMMAND... polls until the command succeeds. It fails when
# the time is over.
wait_for() {
  local deadline=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || return 1
    sleep 0.1
  done
}
