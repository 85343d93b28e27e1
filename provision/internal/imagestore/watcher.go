package imagestore

// The files of the service that imports a lost image. No registry has the image, so the kubelet
// cannot pull it.
const (
	WatcherPath = "/etc/muster/import-image"
	UnitPath    = "/etc/systemd/system/muster-image.service"
	DropInPath  = "/etc/systemd/system/kubelet.service.d/20-muster-image.conf"
)

// Watcher is the script of the service. It ends when its file is removed.
const Watcher = `# Written by muster. Imports the archive $2 when the runtime lacks the image of the manifest $1.
` + Functions + `while [ -e "$0" ]; do
	wanted=$(grep -so 'muster\.local/etcd:[^ ]*' "$1")
	if [ -n "$wanted" ] && ! image_facts | grep -qxF "$wanted"; then
		echo "the container runtime does not list $wanted; importing $2"
		image_import "$2" "$wanted" || sleep 30
	fi
	sleep 15
done
`

// Unit returns the unit that runs Watcher.
func Unit(manifest, archive string) string {
	return `# Written by muster.
[Unit]
Description=Import the image of the etcd pod when the container runtime has lost it
After=containerd.service crio.service
PartOf=kubelet.service
StartLimitIntervalSec=0

[Service]
ExecStart=/bin/sh ` + WatcherPath + " " + manifest + " " + archive + `
Restart=on-failure
RestartSec=15
`
}

// DropIn starts the service with the kubelet.
const DropIn = `# Written by muster.
[Unit]
Wants=muster-image.service
`

// StartScript starts the service. systemd starts the units that the kubelet wants also if the
// kubelet runs already.
const StartScript = `systemctl daemon-reload && if systemctl is-active kubelet >/dev/null; then systemctl start kubelet; fi`
