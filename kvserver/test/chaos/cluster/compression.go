package cluster

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

// compressLog is a variable and no flag, so that Options.Binary can be an earlier release.
const compressLog = "ETCD_COMPRESS_RAFT_LOG=true"

// hasCompressedLog reports whether earlier releases refuse the data of the member.
func (m *Member) hasCompressedLog() bool {
	var identity struct{ Format int }
	data, err := os.ReadFile(filepath.Join(m.storedDir(), "member.json"))
	return err == nil && json.Unmarshal(data, &identity) == nil && identity.Format == 3
}

// endWhenDecompressed kills the process that prepares the way back, so that the earlier release is started.
func (m *Member) endWhenDecompressed(process *exec.Cmd, exited <-chan struct{}) {
	for m.hasCompressedLog() {
		select {
		case <-exited:
			return
		case <-time.After(5 * time.Millisecond):
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.process == process.Process && process.Process.Kill() == nil {
		m.asked = true
	}
}
