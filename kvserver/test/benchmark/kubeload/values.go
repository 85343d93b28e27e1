package kubeload

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"math/rand/v2"
	"strconv"
	"strings"
)

var fields = strings.Fields(`metadata.ownerReferences.uid spec.containers.image status.conditions.lastTransitionTime
	app.kubernetes.io/instance spec.volumes.projected.sources status.containerStatuses.containerID pod-template-hash
	spec.containers.env.value resources.requests.memory managedFields.fieldsV1 kubernetes.io/hostname volumeMounts.mountPath
	readinessProbe.httpGet.path status.images.names topology.kubernetes.io/zone spec.holderIdentity involvedObject.name`)

// AppendValue appends size bytes that are like an object of Kubernetes: field names that repeat,
// and values that do not.
func AppendValue(b []byte, size int) []byte {
	end := len(b) + size
	for len(b) < end {
		b = append(append(b, fields[rand.N(len(fields))]...), ':')
		b = append(strconv.AppendUint(b, rand.Uint64(), 36), '\n')
	}
	return b[:end]
}

// randomize gives bytes that do not compress.
func randomize(b []byte) {
	for ; len(b) >= 8; b = b[8:] {
		binary.LittleEndian.PutUint64(b, rand.Uint64())
	}
}

// CompressedShare returns to which part of its size gzip's algorithm reduces one Pod.
func CompressedShare() float64 {
	const size = 8000
	var out bytes.Buffer
	w, _ := flate.NewWriter(&out, flate.DefaultCompression) // neither the level nor the buffer can fail
	_, _ = w.Write(AppendValue(nil, size))
	_ = w.Close()
	return float64(out.Len()) / size
}
