package datasource

import (
	"context"
	"errors"
	"strings"

	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/switchover"
	"muster/provision/remote"
)

// Only etcd can apply its own log, so salvage needs the etcd that has written the data.

// etcdCopy is where a host gets the etcd that it cannot run otherwise, such as that of its static pod.
func etcdCopy(h *engine.Host) string {
	program, _ := Temporary(h)
	return program + "-etcd"
}

// etcd returns the path of that program on a host.
func (r *Reader) etcd(ctx context.Context, s *Run, h *engine.Host) (string, error) {
	if h.Unit().IsPod() {
		return uploadEtcd(ctx, s, h)
	}
	installed := switchover.Installed(install.ProgramPath(h, install.ServerProgram))
	if _, exists := h.Facts.Files[installed]; !exists { // a reset has removed it, and kept the data
		return uploadEtcd(ctx, s, h)
	}
	if collector.TargetOf(s.Run).Phase().Operation != phase.Restore { // a copy can be left from an earlier upgrade of etcd
		return installed, nil
	}
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "look for etcd", Script: firstScript, Args: []string{switchover.Former(installed), installed},
	})
	return result.Stdout, err
}

func uploadEtcd(ctx context.Context, s *Run, h *engine.Host) (string, error) {
	if h.Server.Binary == "" {
		cause := errors.New("the data of an etcd cannot be read without that etcd, which the host lacks or has only in a pod")
		return "", hint.Add(cause, "write its path as server.binary into the inventory, or restore the last backup: muster restore FILE")
	}
	program, err := s.Programs.Find(ctx, install.ServerProgram, h.Server.Binary, h.Facts.Architecture())
	if err != nil {
		return "", engine.Local(err)
	}
	return etcdCopy(h), uploadTool(ctx, h, etcdCopy(h), program)
}

// CanSaveLater reports whether SaveReplaced will be able to read the present data of a host. dataBytes is its size, and
// newBytes the space that the restore takes until then.
func CanSaveLater(ctx context.Context, s *Run, h *engine.Host, dataBytes, newBytes int64) bool {
	if h.Facts.MemberFile != "" {
		return true
	}
	if _, err := s.Programs.Find(ctx, install.ServerProgram, "", h.Facts.Architecture()); err != nil {
		return false
	}
	keepsImage := h.Server.Binary != "" && strings.Contains(h.Facts.Files[h.Unit().Path].Text, h.Want.Image)
	if h.Unit().IsPod() && !keepsImage {
		return false
	}
	// salvage links the files of a musterd, but copies those of an etcd. That keeps five segments of its log, and prepares one more.
	const logBytes = 6 * 64 << 20
	free, known := h.Facts.Free["data"]
	return !known || free+h.Facts.WorkingBytes-newBytes >= dataBytes+logBytes+sparedBytes(h)
}
