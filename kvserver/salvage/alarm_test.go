package salvage

import (
	"context"
	"os/exec"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/test/support/etcd34"
	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/processes"
)

// recover raises CORRUPT before it stops the members, and a full cluster has NOSPACE.
func TestEtcdWithAnAlarm(t *testing.T) {
	programs := map[string]func(*testing.T) string{
		"3.4": func(t *testing.T) string { return etcd34.Program(t, "etcd") },
		"3.7": func(t *testing.T) string { return processes.Etcd(t) },
	}
	for version, find := range programs {
		for _, alarm := range []pb.AlarmType{pb.AlarmType_CORRUPT, pb.AlarmType_NOSPACE} {
			t.Run(version+"/"+alarm.String(), func(t *testing.T) {
				t.Parallel()
				program, dir, file := find(t), filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "snapshot.db")
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				endpoint := "http://" + loopback.Address(t)
				etcd := exec.CommandContext(ctx, program, "--data-dir", dir, "--listen-peer-urls", "http://"+loopback.Address(t),
					"--listen-client-urls", endpoint, "--advertise-client-urls", endpoint)
				check(t, etcd.Start())
				client := connect(t, endpoint)
				fill(t, client)
				raise := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: alarm}
				_, err := pb.NewMaintenanceClient(client.ActiveConnection()).Alarm(ctx, raise)
				check(t, err)
				check(t, etcd.Process.Kill())
				_ = etcd.Wait()
				_, err = Run(ctx, Options{Dir: dir, File: file, Etcd: program})
				check(t, err)
				mustHaveAll(t, file)
			})
		}
	}
}
