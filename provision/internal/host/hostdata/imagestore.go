package hostdata

import (
	_ "embed"

	"muster/provision/onhost/diskroom"
)

// ImageFunctions are the functions for container images. Those of the server are
// told by the repository of their name.
//
//	image_tool            the command that they need: ctr, or podman with CRI-O
//	image_unusable        the socket of the kubelet's runtime, if they cannot give it an image
//	image_facts           the names of the server's images that the runtime has
//	image_import FILE NAME  has the runtime read an image from a tar archive
//	image_run NAME COMMAND...  runs a command with the image's files
//	image_tidy NAME       removes the server's images, but for this one
//
// containerd keeps the images of Kubernetes in a name space of its own. It is
// told to keep ours even when nothing uses it: no registry could send it again.
// CRI-O has no command to import an image, but shares its images with podman.
// What it keeps is in its own configuration, so the kubelet may collect an image
// there that no container has, and Watcher imports it again.
//
// podman runs in a mount namespace of its own. It unmounts the store at its exit if it has seen no
// container, and a container that CRI-O creates at that moment loses its files.
//
// The kubelet names the socket of its runtime. Its flag takes precedence over its drop-ins, and those over its
// configuration. Where it names none, the socket that is there tells. muster cannot give Docker an image, and
// releases before 0.9.0 have used the usual containerd on such a node, so it stays with that.
//
// ctr unpacks an image for its own default snapshotter, which the host may lack. The runtime then unpacks it
// for the snapshotter of the kubelet when it creates the container.
var ImageFunctions = diskroom.KubeletFunctions + imageSource

//go:embed scripts/image.sh
var imageSource string
