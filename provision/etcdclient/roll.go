package etcdclient

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// View is what one member says about itself and its cluster.
type View struct {
	ClusterID uint64
	MemberID  uint64
	Leader    uint64 // 0 when the member knows of none
	Version   string
	DBSize    int64 // bytes
	// DBInUse is the part of DBSize that counts for Quota, which is 0 if the member does not tell.
	DBInUse, Quota int64
	RaftTerm       uint64
	RaftIndex      uint64
	Revision       int64
	Learner        bool
	Errors         []string // alarms and the like
	Members        []*etcdserverpb.Member
}

// Look asks one member for its view: its status and, linearizably, its member
// list. Without a leader it fails. The view of a learner has no list: in etcd
// it does not answer that.
func Look(ctx context.Context, client *clientv3.Client) (View, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var list *clientv3.MemberListResponse
	listed := make(chan error, 1)
	go func() {
		var err error
		list, err = client.MemberList(ctx)
		listed <- err
	}()
	v, err := askStatus(ctx, client)
	if err != nil || v.Learner {
		return v, err
	}
	if err := <-listed; err != nil {
		return v, fmt.Errorf("get the member list from %s: %w", client.Endpoints()[0], err)
	}
	if v.Leader == 0 || v.RaftTerm != list.Header.RaftTerm || len(v.Errors) > 0 {
		// The list waited for an election, or for the member to catch up. The status is from before that.
		if v, err = askStatus(ctx, client); err != nil {
			return v, err
		}
	}
	v.Members = list.Members
	return v, nil
}

func askStatus(ctx context.Context, client *clientv3.Client) (View, error) {
	endpoint := client.Endpoints()[0]
	status, err := client.Status(ctx, endpoint)
	if err != nil {
		return View{}, fmt.Errorf("get the status of %s: %w", endpoint, err)
	}
	return View{
		ClusterID: status.Header.ClusterId, MemberID: status.Header.MemberId,
		Leader: status.Leader, Version: status.Version, DBSize: status.DbSize, DBInUse: status.DbSizeInUse, Quota: status.DbSizeQuota,
		RaftTerm: status.RaftTerm, RaftIndex: status.RaftIndex, Revision: status.Header.Revision,
		Learner: status.IsLearner, Errors: plain(status.Errors),
	}, nil
}

// Expected is one member as the inventory has it.
type Expected struct {
	Name      string
	PeerURL   string
	ClientURL string
}

// VerifyMembers compares the views of all members with what is expected and with
// each other. The error names everything that differs, and who is missing.
func VerifyMembers(expected []Expected, views map[string]View) error {
	var missing []string
	for _, e := range expected {
		if _, ok := views[e.Name]; !ok {
			missing = append(missing, e.Name+" did not answer")
		}
	}
	return disagreement(append(missing, compare(expected, views)...))
}

// Agree is VerifyMembers without the members that have no view.
func Agree(expected []Expected, views map[string]View) error {
	wrong := compare(expected, views)
	var first []string
	for _, v := range views {
		own := listed("the cluster", expected, v)
		if len(own)*len(views) != len(wrong) || (first != nil && !slices.Equal(first, own)) {
			return disagreement(wrong)
		}
		first = own
	}
	if len(first) > 0 {
		return fmt.Errorf("the inventory differs from the members: %s", strings.Join(first, "; "))
	}
	return nil
}

func disagreement(wrong []string) error {
	if len(wrong) == 0 {
		return nil
	}
	return fmt.Errorf("the members do not agree: %s", strings.Join(wrong, "; "))
}

func compare(expected []Expected, views map[string]View) []string {
	var wrong []string
	var first View
	var firstName string
	for _, e := range expected {
		v, ok := views[e.Name]
		if !ok {
			continue
		}
		if firstName == "" {
			first, firstName = v, e.Name
		}
		if v.ClusterID != first.ClusterID {
			wrong = append(wrong, fmt.Sprintf("%s is in cluster %x, but %s is in cluster %x", e.Name, v.ClusterID, firstName, first.ClusterID))
		}
		if v.Leader == 0 {
			wrong = append(wrong, e.Name+" has no leader")
		} else if v.Leader != first.Leader {
			wrong = append(wrong, fmt.Sprintf("%s follows leader %x, but %s follows leader %x", e.Name, v.Leader, firstName, first.Leader))
		}
		if v.Learner {
			wrong = append(wrong, e.Name+" is a learner, not a voter")
			continue
		}
		wrong = append(wrong, listed(e.Name, expected, v)...)
	}
	return wrong
}

// listed compares one member's list with what is expected.
func listed(by string, expected []Expected, v View) []string {
	var wrong []string
	for _, e := range expected {
		i := slices.IndexFunc(v.Members, func(m *etcdserverpb.Member) bool {
			return m.Name == e.Name || slices.Contains(m.PeerURLs, e.PeerURL)
		})
		switch {
		case i < 0:
			wrong = append(wrong, fmt.Sprintf("%s does not list %s", by, e.Name))
		case v.Members[i].Name == "":
			wrong = append(wrong, fmt.Sprintf("%s lists %s as not started", by, e.Name))
		case v.Members[i].Name != e.Name || !slices.Contains(v.Members[i].PeerURLs, e.PeerURL):
			wrong = append(wrong, fmt.Sprintf("%s lists %s with peer URL %s, not %s with %s", by, v.Members[i].Name, strings.Join(v.Members[i].PeerURLs, ","), e.Name, e.PeerURL))
		case !slices.Contains(v.Members[i].ClientURLs, e.ClientURL):
			wrong = append(wrong, fmt.Sprintf("%s lists %s with client URL %q, not %s", by, e.Name, strings.Join(v.Members[i].ClientURLs, ","), e.ClientURL))
		}
	}
	if len(v.Members) > len(expected) {
		wrong = append(wrong, fmt.Sprintf("%s lists %d members, not %d", by, len(v.Members), len(expected)))
	}
	return wrong
}

// plain returns texts with single spaces. How many there are in an alarm depends on the build of
// the server: the text format of protobuf is not stable.
func plain(texts []string) []string {
	var all []string
	for _, text := range texts {
		all = append(all, strings.Join(strings.Fields(text), " "))
	}
	return all
}
