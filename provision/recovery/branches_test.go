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

func TestBackupBeyondACopyThatWasSetBack(t *testing.T) {
	used := Copy{Cluster: "c1", History: "h1", Index: 17}
	for name, c := range map[string]struct {
		span  archive.Span
		newer bool
	}{
		"higher revision, lower index": {archive.Span{Cluster: "c1", Origin: "h1", Index: 16, Revision: 11}, true},
		"same revision":                {archive.Span{Cluster: "c1", Origin: "h1", Index: 16, Revision: 7}, false},
		"entries are missing":          {archive.Span{Cluster: "c1", Origin: "h1", Index: 9, Revision: 11, Broken: true}, false},
		"earlier life of the cluster":  {archive.Span{Cluster: "c1", Origin: "h0", Index: 90, Revision: 80}, false},
	} {
		if got := beyond([]archive.Span{c.span}, used, 7); (got != nil) != c.newer {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
