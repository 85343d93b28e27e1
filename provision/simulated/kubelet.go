package simulated

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"gopkg.in/yaml.v3"

	"muster/templates"
)

const (
	manifestDir = "/etc/kubernetes/manifests"
	podPrefix   = "pod-" // of the unit that runs a pod
	// kubeletPoll is the interval at which the manifests are read. A real kubelet
	// is notified of changes.
	kubeletPoll = 50 * time.Millisecond
)

// kubelet simulates the static pods of a kubelet. It runs the command of the first
// container of every manifest, restarts it when it ends, and stops it when the
// manifest is removed. The output is where a kubelet stores it. A command without a
// path is in /usr/local/bin of the imported image, or of the host.
type kubelet struct {
	host  *Host
	alone bool // cannot connect to an API server
	stop  context.CancelFunc
	done  sync.WaitGroup
}

// startKubelet starts a kubelet, which runs until halt.
func startKubelet(h *Host) *kubelet {
	ctx, stop := context.WithCancel(context.Background())
	k := &kubelet{host: h, stop: stop, alone: h.faults.get().NoAPIServer}
	k.say("Kubelet version")
	if !k.alone {
		k.say("Successfully registered node")
	}
	k.done.Go(func() {
		running := map[string]string{} // manifest by unit
		tick := time.NewTicker(kubeletPoll)
		defer tick.Stop()
		for ctx.Err() == nil {
			if err := k.sync(ctx, running); err != nil {
				k.say(err.Error())
			}
			select {
			case <-ctx.Done():
			case <-tick.C:
			}
		}
	})
	return k
}

func (k *kubelet) say(message string) {
	k.host.units.journals.of("kubelet.service").add("kubelet", 1, message)
}

func (k *kubelet) halt() {
	k.stop()
	k.done.Wait()
}

// sync starts and stops pods as the manifests say.
func (k *kubelet) sync(ctx context.Context, running map[string]string) error {
	found, err := filepath.Glob(filepath.Join(k.host.Path(manifestDir), "[^.]*.yaml"))
	if err != nil {
		return err
	}
	wanted, failed := map[string]string{}, []error{}
	for _, name := range found {
		text, err := os.ReadFile(name)
		if err != nil {
			failed = append(failed, err)
			continue
		}
		wanted[podPrefix+strings.TrimSuffix(filepath.Base(name), ".yaml")+".service"] = string(text)
	}
	for unit, manifest := range running {
		if wanted[unit] != manifest && !k.alone {
			failed = append(failed, k.host.removePod(ctx, unit))
			delete(running, unit)
		}
	}
	for unit, manifest := range wanted {
		if _, ok := running[unit]; !ok {
			err := k.run(ctx, unit, manifest)
			if errors.Is(err, errNoImage) {
				failed = append(failed, err)
				continue // the next sync tries again
			}
			failed = append(failed, err)
			running[unit] = manifest
		}
	}
	return errors.Join(failed...)
}

// removePod stops and removes the unit of a pod.
func (h *Host) removePod(ctx context.Context, unit string) error {
	err := h.units.stop(ctx, unit)
	h.units.locked(func() { delete(h.units.units, unit) })
	return err
}

// run starts a pod as a transient unit.
func (k *kubelet) run(ctx context.Context, unit, manifest string) error {
	var pod struct {
		Spec struct {
			Containers []struct {
				Name, Image string
				Env         []struct{ Name, Value string }
			}
			Volumes []struct {
				HostPath struct{ Path string } `yaml:"hostPath"`
			}
		}
	}
	if err := yaml.Unmarshal([]byte(manifest), &pod); err != nil {
		return err
	}
	words, _, err := templates.ReadPod(manifest)
	if err != nil || len(words) == 0 {
		return errors.Join(fmt.Errorf("%s has no command", unit), err)
	}
	container := pod.Spec.Containers[0]
	root, err := k.host.files.imageRoot(container.Image)
	if err != nil {
		return fmt.Errorf("%s: %w", unit, err)
	}
	if !path.IsAbs(words[0]) {
		words[0] = path.Join("/usr/local/bin", words[0])
	}
	words[0] = path.Join(root, words[0])
	sum := sha256.Sum256([]byte(manifest))
	logs := fmt.Sprintf("/var/log/pods/kube-system_%s-%s_%x/%s", strings.TrimSuffix(strings.TrimPrefix(unit, podPrefix), ".service"), k.host.name, sum[:16], container.Name)
	if k.replaces(unit, logs) {
		if err := k.host.removePod(ctx, unit); err != nil {
			return err
		}
	}
	text := fmt.Sprintf("[Unit]\nDescription=pod %s\nStartLimitIntervalSec=0\n[Service]\nType=simple\nRestart=always\nRestartSec=100ms\nX-PodLogs=%s\nExecStart=%s\n", unit, logs, templates.JoinCommand(words))
	text += "EnvironmentFile=-" + imageEnvironment(container.Image) + "\n"
	for _, v := range container.Env {
		text += "Environment=" + v.Name + "=" + v.Value + "\n"
	}
	for _, volume := range pod.Spec.Volumes {
		if volume.HostPath.Path != "" {
			text += "X-Volume=" + volume.HostPath.Path + "\n"
		}
	}
	if err := k.host.files.put("/run/systemd/system/"+unit, text); err != nil {
		return err
	}
	return k.host.units.start(ctx, unit, false)
}

// replaces reports whether a pod of another manifest has to go first. It was started by an
// earlier run of the kubelet. Without an API server, the kubelet lets its process run.
func (k *kubelet) replaces(unit, logs string) (replaces bool) {
	k.host.units.locked(func() {
		old, ok := k.host.units.units[unit]
		replaces = ok && old.service != nil && old.service.PodLogs != logs && (old.pid == 0 || !k.alone)
	})
	return replaces
}
