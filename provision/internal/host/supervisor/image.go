package supervisor

import "muster/provision/internal/host/hostdata"

// ImageFunctions are the functions for container images. Those of the server are
// told by the repository of their name.
//
//	image_tool            the command that they need: ctr, or podman with CRI-O
//	image_unusable        the socket of the kubelet's runtime, if they cannot give it an image
//	image_facts           the names of the server's images that the runtime has
//	image_import FILE NAME  has the runtime read an image from a tar archive
//	image_run NAME COMMAND...  runs a command with the image's files
//	image_tidy NAME       removes the server's images, but for this one
const ImageFunctions = hostdata.ImageFunctions
