package diagnosis

import (
	"strings"
	"testing"
)

func TestStartsThatAreRefused(t *testing.T) {
	damaged := Findings{{Where: "a", Code: MemberDamaged, What: "damaged", Remedy: "replace it"}}
	for name, c := range map[string]struct {
		host       Placement
		found      Findings
		cause, fix string
	}{
		"new cluster":        {host: Placement{NoData: "absent"}},
		"joins":              {host: Placement{NoData: "absent", Answering: "c", ListedID: "1"}},
		"stays":              {host: Placement{ClusterID: "c", MemberID: "1", Answering: "c", ListedID: "1", Started: true}},
		"all are stopped":    {host: Placement{ClusterID: "c", MemberID: "1"}},
		"removed, and alone": {Placement{Removed: true, MemberID: "1"}, nil, "no other member answers", "remove this host from the inventory"},
		"removed in a move": {
			Placement{Removed: true, MemberID: "1"}, Findings{{Where: Cluster, Code: OtherCluster, Remedy: "get the current inventory"}}, "no other member answers", "get the current inventory",
		},
		"emptied":         {Placement{NoData: "empty", ClusterID: "c", MemberID: "1"}, nil, "would create a second cluster", "run muster replace a"},
		"new machine":     {Placement{NoData: "absent", Answering: "c", ListedID: "1", Started: true}, nil, "has a member a (1)", "run muster replace a"},
		"damaged":         {Placement{ClusterID: "c", Answering: "c", ListedID: "1"}, damaged, "damaged", "replace it"},
		"another cluster": {Placement{ClusterID: "d", Answering: "c"}, nil, "two clusters cannot be merged", "run muster status"},
		"removed":         {Placement{ClusterID: "c", MemberID: "1", Answering: "c"}, nil, "member 1, which was removed", "run muster replace a"},
		"never verified":  {Placement{Answering: "c"}, nil, "not in the member list", "move the directory away"},
		"emptied, no quorum": {
			Placement{NoData: "empty", ClusterID: "c"}, Findings{{Where: Cluster, Code: MajorityLost, Remedy: "run muster recover"}}, "its data is lost", "run muster recover",
		},
	} {
		c.host.Host = "a"
		f, refused := c.host.Refusal(c.found)
		if refused != (c.cause != "") || !strings.Contains(f.What, c.cause) || !strings.Contains(f.Remedy, c.fix) {
			t.Errorf("%s: %t, %+v", name, refused, f)
		}
	}
}
