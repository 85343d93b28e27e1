package wide

import (
	"cmp"
	"fmt"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// maintenance has the methods whose work follows the size of the store.
func (s *Suite) maintenance(title string) {
	title += ": "
	s.single(title+"status", method{pb.Maintenance_Status_FullMethodName, "maintenance/status"}, &pb.StatusRequest{})
	s.single(title+"hash", method{pb.Maintenance_Hash_FullMethodName, "maintenance/hash"}, &pb.HashRequest{})
	s.single(title+"hash the keys", method{pb.Maintenance_HashKV_FullMethodName, "maintenance/hashkv"}, &pb.HashKVRequest{})
	s.measure(title+"snapshot", func() error {
		return drain(pb.NewMaintenanceClient(s.Client.ActiveConnection()).Snapshot(s.ctx, &pb.SnapshotRequest{}))
	})
}

func (s *Suite) members() {
	var list pb.MemberListResponse
	members := method{pb.Cluster_MemberList_FullMethodName, "cluster/member/list"}
	s.do(func() error { return s.viaGRPC(members, &pb.MemberListRequest{}, &list) })
	if s.err != nil {
		return
	}
	own := list.Members[0]
	s.single("list the members", members, &pb.MemberListRequest{Linearizable: true})
	s.single("update a member", method{pb.Cluster_MemberUpdate_FullMethodName, "cluster/member/update"},
		&pb.MemberUpdateRequest{ID: own.ID, PeerURLs: own.PeerURLs})
	port := 0 // etcd derives the ID from the URL and the second, and takes none twice
	s.both("add and remove a learner", func(via call) error {
		var added pb.MemberAddResponse
		port++
		add := &pb.MemberAddRequest{PeerURLs: []string{fmt.Sprint("https://127.0.0.254:", 30_000+port)}, IsLearner: true}
		err := via(method{pb.Cluster_MemberAdd_FullMethodName, "cluster/member/add"}, add, &added)
		remove := &pb.MemberRemoveRequest{ID: added.GetMember().GetID()}
		return cmp.Or(err, via(method{pb.Cluster_MemberRemove_FullMethodName, "cluster/member/remove"}, remove, nil))
	})
	s.single("move the leader to itself", method{pb.Maintenance_MoveLeader_FullMethodName, "maintenance/transfer-leadership"},
		&pb.MoveLeaderRequest{TargetID: own.ID})
	s.single("list the alarms", method{pb.Maintenance_Alarm_FullMethodName, "maintenance/alarm"}, &pb.AlarmRequest{})
	s.measureAfter("defragment after deletions",
		func() error { return cmp.Or(s.fill(large), s.fill(large), s.compact()) },
		func() error {
			return s.viaGRPC(method{grpc: pb.Maintenance_Defragment_FullMethodName}, &pb.DefragmentRequest{}, nil)
		})
}

func auth(name, path string) method { return method{"/etcdserverpb.Auth/" + name, "auth/" + path} }

func (s *Suite) users() {
	had := 0
	for _, n := range []int{200, 2000} {
		s.do(func() error {
			return each(n-had, func(i int) error {
				name := fmt.Sprint("user", had+i)
				return cmp.Or(errorOf(s.Client.UserAddWithOptions(s.ctx, name, "", &clientv3.UserAddOptions{NoPassword: true})),
					errorOf(s.Client.RoleAdd(s.ctx, name)))
			})
		})
		had = n
		s.usersAndRoles(fmt.Sprintf("%d users and roles: ", n))
	}
	for _, name := range []string{"root", "benchmark"} { // the second is that of the certificate
		s.do(func() error {
			_, _ = s.Client.RoleAdd(s.ctx, "root") // it exists the second time
			return cmp.Or(errorOf(s.Client.UserAdd(s.ctx, name, "secret")), errorOf(s.Client.UserGrantRole(s.ctx, name, "root")))
		})
	}
	s.single("change a password", auth("UserChangePassword", "user/changepw"), &pb.AuthUserChangePasswordRequest{Name: "root", Password: "p"})
	s.measure("enable authentication, log in, get, and disable it", func() error {
		return cmp.Or(errorOf(s.Client.AuthEnable(s.ctx)), errorOf(s.Client.Authenticate(s.ctx, "root", "p")),
			errorOf(s.Client.Get(s.ctx, "none")), errorOf(s.Client.AuthDisable(s.ctx)))
	})
}

func (s *Suite) usersAndRoles(title string) {
	const known, other = "user1", "other"
	s.single(title+"status", auth("AuthStatus", "status"), &pb.AuthStatusRequest{})
	s.single(title+"list the users", auth("UserList", "user/list"), &pb.AuthUserListRequest{})
	s.single(title+"list the roles", auth("RoleList", "role/list"), &pb.AuthRoleListRequest{})
	s.single(title+"get a user", auth("UserGet", "user/get"), &pb.AuthUserGetRequest{Name: known})
	s.single(title+"get a role", auth("RoleGet", "role/get"), &pb.AuthRoleGetRequest{Role: known})
	s.both(title+"add and delete a user", func(via call) error {
		add := &pb.AuthUserAddRequest{Name: other, Options: &authpb.UserAddOptions{NoPassword: true}}
		return cmp.Or(via(auth("UserAdd", "user/add"), add, nil),
			via(auth("UserDelete", "user/delete"), &pb.AuthUserDeleteRequest{Name: other}, nil))
	})
	s.both(title+"add and delete a role", func(via call) error {
		return cmp.Or(via(auth("RoleAdd", "role/add"), &pb.AuthRoleAddRequest{Name: other}, nil),
			via(auth("RoleDelete", "role/delete"), &pb.AuthRoleDeleteRequest{Role: other}, nil))
	})
	s.both(title+"grant and revoke a role", func(via call) error {
		return cmp.Or(via(auth("UserGrantRole", "user/grant"), &pb.AuthUserGrantRoleRequest{User: known, Role: known}, nil),
			via(auth("UserRevokeRole", "user/revoke"), &pb.AuthUserRevokeRoleRequest{Name: known, Role: known}, nil))
	})
	s.both(title+"grant and revoke a permission", func(via call) error {
		grant := &pb.AuthRoleGrantPermissionRequest{Name: known, Perm: &authpb.Permission{Key: []byte("k")}}
		return cmp.Or(via(auth("RoleGrantPermission", "role/grant"), grant, nil),
			via(auth("RoleRevokePermission", "role/revoke"), &pb.AuthRoleRevokePermissionRequest{Role: known, Key: []byte("k")}, nil))
	})
}
