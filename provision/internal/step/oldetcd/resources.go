package oldetcd

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// Resources returns the requests and limits of the pod in a manifest, or the MemoryMax of a unit if that is named.
// It leaves out kubeadm's usual requests, which muster's pod has, too.
func Resources(ctx context.Context, h *engine.Host, unit, manifest string) (r inventory.Resources, err error) {
	if unit != "" {
		result, err := h.Remote.Run(ctx, remote.Command{
			Label: "read the memory limit of " + unit, Script: `systemctl show -p MemoryMax --value "$1"`, Args: []string{unit},
		})
		if err != nil {
			return r, err
		}
		bytes, _ := strconv.ParseUint(strings.TrimSpace(result.Stdout), 10, 62) // no limit is "infinity", or the largest number
		if bytes < 1<<62-1 {
			r.Limits = amounts(etcdconfig.Amounts{Bytes: int64(bytes)}, etcdconfig.Amounts{})
		}
		return r, nil
	}
	texts, err := h.ReadSecret(ctx, "read the resources of the pod", []string{manifest})
	if err != nil {
		return r, err
	}
	if pod, err := etcdconfig.OfManifest(string(texts[manifest])); err == nil { // otherwise an adoption has moved it
		r = resourcesOf(pod.Resources)
	}
	return r, nil
}

func resourcesOf(pod etcdconfig.Resources) inventory.Resources {
	return inventory.Resources{
		Requests: amounts(pod.Requested(), etcdconfig.Amounts{MilliCPU: 100, Bytes: 100 << 20}),
		Limits:   amounts(pod.Limits.Amounts(), etcdconfig.Amounts{}),
	}
}

func amounts(a, usual etcdconfig.Amounts) (written inventory.Amounts) {
	if a.MilliCPU > 0 && a.MilliCPU != usual.MilliCPU {
		written.CPU = fmt.Sprint(a.MilliCPU, "m")
	}
	switch {
	case a.Bytes <= 0 || a.Bytes == usual.Bytes:
	case a.Bytes%(1<<30) == 0:
		written.Memory = fmt.Sprint(a.Bytes>>30, "Gi")
	case a.Bytes%(1<<20) == 0:
		written.Memory = fmt.Sprint(a.Bytes>>20, "Mi")
	default:
		written.Memory = fmt.Sprint(a.Bytes)
	}
	return written
}

// Dropped names the resources of an old member for which an inventory has no value.
func Dropped(old, wanted inventory.Resources) (keys []string) {
	for _, r := range [][3]string{
		{"requests.cpu", old.Requests.CPU, wanted.Requests.CPU}, {"requests.memory", old.Requests.Memory, wanted.Requests.Memory},
		{"limits.cpu", old.Limits.CPU, wanted.Limits.CPU}, {"limits.memory", old.Limits.Memory, wanted.Limits.Memory},
	} {
		if r[1] != "" && r[2] == "" {
			keys = append(keys, r[0]+" "+r[1])
		}
	}
	return keys
}
