package lab

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/testlog"
	"muster/provision"
	"muster/provision/internal/diagnosis"
)

const (
	emptyData = "find " + dataDir + " -mindepth 1 -delete"
	saveData  = "cp -a --sparse=always " + dataDir + " " + dataDir + ".saved"
	loadData  = emptyData + "; cp -a " + dataDir + ".saved/. " + dataDir

	// No limit of growth applies to leases, so they can fill the whole quota.
	leases  = "/registry/leases/lab/"
	widgets = "/registry/example.com/widgets/lab/"
)

// dataRows lose, damage and fill the data.
func dataRows() []row {
	return []row{{
		code:  "quota-almost-full",
		cause: func(s *scene) { s.fill(leases, 85) },
		says:  "delete the keys",
		fix:   deleteKeys,
	}, {
		code:  "growth-limited",
		cause: func(s *scene) { s.fill(widgets, 200) },
		says:  "delete",
		fix:   deleteKeys,
	}, {
		code:  "no-space",
		cause: func(s *scene) { s.fill(leases, 200) },
		says:  "delete the keys",
		fix:   deleteKeys,
	}, {
		code:  "writes-blocked",
		cause: func(s *scene) { s.raiseCorrupt(diagnosis.SealID) },
	}, {
		code:  "data-differs",
		cause: func(s *scene) { s.raiseCorrupt(s.memberID(1)) },
	}, {
		code:  "member-emptied",
		cause: func(s *scene) { s.whileStopped(emptyData, 2) },
	}, {
		code: "member-emptied", name: "of its log while it runs",
		cause: onHost(2, "rm "+dataDir+"/log/*.wal"),
	}, {
		code:  "member-damaged",
		cause: func(s *scene) { s.whileStopped("find "+dataDir+"/kv -type f -exec shred -x -n 1 {} +", 1) },
	}, {
		code: "member-damaged", name: "by a wrong value", long: true,
		cause: func(s *scene) { s.plantWrongValue(1) },
	}, {
		code: "member-foreign",
		cause: func(s *scene) {
			s.whileStopped("tar -C "+dataDir+" --exclude reserve -cSf "+sharedDir+"/clone.tar .", 0)
			s.whileStopped(emptyData+"; tar -C "+dataDir+" -xf "+sharedDir+"/clone.tar; rm "+sharedDir+"/clone.tar", 1)
		},
	}, {
		code:  "majority-lost",
		cause: func(s *scene) { s.backedUp(); s.whileStopped(emptyData, 1, 2) },
	}, {
		code:  "data-lost",
		cause: func(s *scene) { s.backedUp(); s.whileStopped(emptyData, 0, 1, 2) },
	}, {
		code: "set-back",
		cause: func(s *scene) {
			s.whileStopped(saveData, 0, 1, 2)
			s.backedUp()
			s.whileStopped(loadData, 0, 1, 2)
		},
	}, {
		code: "history-differs", long: true,
		cause: func(s *scene) {
			s.whileStopped(saveData, 0, 1, 2)
			s.put(2, "side", "lost")
			s.root(stopMember, 2)
			s.whileStopped(loadData, 0, 1)
			s.put(0, "side", "new")
			s.root(startMember, 2)
		},
	}, {
		code: "restored-by-hand", long: true,
		cause: func(s *scene) { s.restoreByHand(0, 1, 2) },
	}, {
		code: "interrupted",
		cause: func(s *scene) {
			s.backedUp()
			s.sh(`muster restore --yes-lose-writes lab >restore.log 2>&1 &
until [ -e "$1" ]; do kill -0 $! || { cat restore.log; exit 1; }; sleep 0.01; done
kill -KILL $!`, s.machines[0].Path("/etc/muster/restore.json"))
		},
	}, {
		code: "unfinished",
		cause: func(s *scene) {
			s.backedUp()
			s.sh(`muster restore --yes-lose-writes lab >restore.log 2>&1 &
until grep -qs 'clients can write again' restore.log; do kill -0 $! || { cat restore.log; exit 1; }; sleep 0.01; done
kill -KILL $!`)
		},
	}, {
		// It comes last: it leaves a second history in the backup, so restore would ask.
		code: "split", long: true,
		cause: func(s *scene) { s.restoreByHand(0) },
	}}
}

// restoreByHand stops some members, and makes the first host a cluster of its own.
func (s *scene) restoreByHand(stopped ...int) {
	s.run("muster backup shared/hand.db")
	s.root(stopMember, stopped...)
	s.root(fmt.Sprintf(`etcdutl snapshot restore %[1]s/hand.db --data-dir %[2]s.new --name controller-0 \
	--initial-cluster controller-0=https://%[3]s:2380 --initial-advertise-peer-urls https://%[3]s:2380
rm %[2]s/member %[1]s/hand.db*; mv %[2]s.new/member %[2]s; chown -R muster: %[2]s
`, sharedDir, dataDir, s.address(0))+startMember, 0)
}

// backedUp writes a key, and waits until the continuous backup has it.
func (s *scene) backedUp() {
	s.t.Helper()
	before := time.Now()
	s.put(0, "backed-up", before.String())
	eventually(s.t, patience, "the continuous backup", func() error {
		out, err := s.workstation.Run("muster backup list -o json 2>errors")
		if err != nil {
			return err
		}
		var list struct{ Continuous []struct{ To time.Time } }
		unmarshal(s.t, out, &list)
		for _, span := range list.Continuous {
			if span.To.After(before) {
				return nil
			}
		}
		return fmt.Errorf("it has %s", out)
	})
}

var refusal = regexp.MustCompile("space exceeded|is refused")

// fill writes new keys until they are refused, or until a percentage of the quota is in use.
func (s *scene) fill(prefix string, percent int64) {
	s.t.Helper()
	s.request(0, "a full quota", func(ctx context.Context, c *clientv3.Client) error {
		for {
			status, err := c.Status(ctx, s.endpoint(0))
			if err != nil || 100*status.DbSizeInUse >= percent*status.DbSizeQuota {
				return err
			}
			if _, err := c.Put(ctx, prefix+rand.Text(), strings.Repeat("x", 64<<10)); err != nil {
				if refusal.MatchString(err.Error()) {
					return nil
				}
				return err
			}
		}
	})
}

// deleteKeys also compacts, as a kube-apiserver would some minutes later.
func deleteKeys(s *scene, _ provision.Finding) {
	s.request(0, "the deletion", func(ctx context.Context, c *clientv3.Client) error {
		deleted, err := c.Delete(ctx, "/registry/", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		if _, err = c.Compact(ctx, deleted.Header.Revision); errors.Is(err, rpctypes.ErrCompacted) {
			return nil
		}
		return err
	})
}

// raiseCorrupt raises the alarm with the request that the members and muster recover use.
func (s *scene) raiseCorrupt(member uint64) {
	s.request(0, "the alarm", func(ctx context.Context, c *clientv3.Client) error {
		_, err := pb.NewMaintenanceClient(c.ActiveConnection()).Alarm(ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: member, Alarm: pb.AlarmType_CORRUPT})
		return err
	})
}

// plantWrongValue returns when the member has stopped by itself.
func (s *scene) plantWrongValue(host int) {
	s.put(host, "planted", "right")
	s.request(host, "a flush of the store", func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Defragment(ctx, s.endpoint(host))
		return err
	})
	s.root(stopMember, host)
	s.check(testlog.PlantValue(s.machines[host].Path(dataDir), "planted", "right", "wrong"))
	s.root("chown -R --reference "+dataDir+" "+dataDir+"; "+startMember, host)
	eventually(s.t, time.Minute+patience, "the stop of the member", func() error {
		_, err := s.machines[host].Run("test -e " + dataDir + "/wrong-data")
		return err
	})
}
