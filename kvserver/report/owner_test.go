package report

import "testing"

func TestOwner(t *testing.T) {
	prod := Writer{Name: "prod", Token: "etcd-cluster-1"}
	for of, want := range map[Writer]string{
		{Name: "test", Token: prod.Token}: "test",
		{Token: "etcd-cluster-test"}:      "test",
		{Token: "etcd-cluster-prod"}:      "prod",
		{Token: prod.Token}:               "prod",
		{Token: "etcd-cluster"}:           "",
		{Token: "chosen"}:                 "",
		{}:                                "",
	} {
		if got := prod.Owner(of); got != want {
			t.Errorf("%+v belongs to %q, want %q", of, got, want)
		}
	}
}
