# shellcheck shell=sh
# One step of etcd's restore on a host. "install" puts an empty etcd in the place of musterd, with its certificates.
set -eu
name=$2 address=$3 pki=/etc/muster/pki
step=$1
set -- --name "$name" --initial-cluster "$4" --initial-advertise-peer-urls "https://$address:2380"
serve() {
	systemd-run --collect --unit etcd -p Type=notify -p TimeoutStartSec=infinity /var/tmp/etcd "$@" --data-dir /var/lib/etcd --quota-backend-bytes 17179869184 \
		--listen-peer-urls "https://$address:2380" --listen-client-urls "https://$address:2379" --advertise-client-urls "https://$address:2379" \
		--trusted-ca-file $pki/ca.crt --cert-file $pki/server.crt --key-file $pki/server.key \
		--peer-trusted-ca-file $pki/ca.crt --peer-cert-file $pki/peer.crt --peer-key-file $pki/peer.key ||
		{ journalctl --unit etcd --lines 10 --no-pager >&2; exit 1; }
}
case $step in
install) systemctl stop musterd && serve "$@" ;;
unpack) etcdutl snapshot restore /var/tmp/etcd.db --data-dir /var/lib/etcd.new --initial-cluster-token restored --bump-revision 1000000000 --mark-compacted "$@" ;;
stop) systemctl stop etcd ;;
start) mv /var/lib/etcd /var/lib/etcd.old && mv /var/lib/etcd.new /var/lib/etcd && serve "$@" ;;
esac
