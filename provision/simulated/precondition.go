package simulated

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
)

// runBefore runs the commands of ExecStartPre= as root, and reports whether all have succeeded.
func (r *unitRun) runBefore(ctx context.Context, def *service) bool {
	for _, words := range def.ExecPre {
		r.change(func(u *unitState) { u.sub = "start-pre" })
		out := &journalWriter{journal: r.journal, identifier: path.Base(words[0])}
		status := r.supervisor.shell().runParsed(ctx, commandOf(words...), nil, "/", stdio{in: strings.NewReader(""), out: out, err: out})
		out.flush()
		if status != 0 {
			r.say("%s: Control process exited, code=exited, status=%d", r.unit.name, status)
			return false
		}
		r.change(func(u *unitState) { u.sub = "start" })
	}
	return true
}

// prepareVolumes does what containerd does for each new container, also in a pod that runs: it
// creates a directory for a volume that does not exist. That fails for a link that leads nowhere.
// It reports whether the container can be created.
func (r *unitRun) prepareVolumes(def *service) bool {
	files := r.supervisor.files
	for _, volume := range def.Volumes {
		_, err := files.stat(volume, true)
		if !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if _, err = files.mkdirAll(volume, 0o755); err != nil {
			r.supervisor.journals.of("kubelet.service").add("kubelet", 1,
				fmt.Sprintf("Error syncing pod: CreateContainerError: %s: failed to mkdir %q: %s", r.unit.name, volume, reason(err)))
			return false
		}
	}
	return true
}
