package hostdata

// The files of the service that imports a lost image. No registry has the image, so the kubelet
// cannot pull it.
const (
	ImageWatcherPath = "/etc/muster/import-image"
	ImageUnitPath    = "/etc/systemd/system/muster-image.service"
	ImageDropInPath  = "/etc/systemd/system/kubelet.service.d/20-muster-image.conf"
)

// ImageWatcher is the script of the service. It ends when its file is removed.
var ImageWatcher = `# Written by muster. Imports the archive $2 when the runtime lacks the image of the manifest $1.
` + ImageFunctions + `while [ -e "$0" ]; do
	wanted=$(grep -so 'muster\.local/etcd:[^ ]*' "$1")
	if [ -n "$wanted" ] && ! image_facts | grep -qxF "$wanted"; then
		echo "the container runtime does not list $wanted; importing $2"
		image_import "$2" "$wanted" || sleep 30
	fi
	sleep 15
done
`

// ImageUnit returns the unit that runs Watcher.
func ImageUnit(manifest, archive string) string {
	return `# Written by muster.
[Unit]
Description=Import the image of the etcd pod when the container runtime has lost it
After=containerd.service crio.service
PartOf=kubelet.service
StartLimitIntervalSec=0

[Service]
ExecStart=/bin/sh ` + ImageWatcherPath + " " + manifest + " " + archive + `
Restart=on-failure
RestartSec=15
`
}

// ImageDropIn starts the service with the kubelet.
const ImageDropIn = `# Written by muster.
[Unit]
Wants=muster-image.service
`

// StartImageWatcherScript starts the service. systemd starts the units that the kubelet wants also if the
// kubelet runs already.
const StartImageWatcherScript = `systemctl daemon-reload && if systemctl is-active kubelet >/dev/null; then systemctl start kubelet; fi`
