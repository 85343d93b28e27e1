package recovery

import (
	"slices"
	"testing"

	"muster/provision/archive"
)

func TestBranchesOfACopyThatHasOvertakenTheBackup(t *testing.T) {
	used := Copy{Cluster: "c1", History: "h1", Index: 30, Revision: 20}
	spans := []archive.Span{
		{Cluster: "c1", Origin: "h0", History: "earlier life", Index: 5, Revision: 3},
		{Cluster: "c1", Origin: "h1", History: "lost", Index: 12, Revision: 8},
		{Cluster: "c1", Origin: "h1", History: "present", Index: 20, Revision: 10},
		{Cluster: "c1", Origin: "h1", History: "present", Index: 30, Revision: 20},
	}
	if got := branches(spans, used); !slices.Equal(got, []string{"lost", "present"}) {
		t.Errorf("got %q", got)
	}
}
