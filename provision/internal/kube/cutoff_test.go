package kube

import (
	"context"
	"errors"
	"strings"
	"testing"

	"muster/provision/engine"
	"muster/provision/inventory"
)

func TestRemovalOfAStackedNodeBesideUnreadableOnes(t *testing.T) {
	for _, c := range []struct{ unread, registered, refusal string }{
		{"stays", "192.0.2.7", ""},
		{"leaves", "", ""},
		{"leaves", "192.0.2.7", "none on a machine that stays"},
		{"leaves stays", "192.0.2.7", "another kube-apiserver works on stays"},
	} {
		var unread engine.Errors
		for name := range strings.FieldsSeq(c.unread) {
			unread = append(unread, &engine.Error{Host: name, Err: errors.New("timeout")})
		}
		p := Plane{Run: &engine.Run{Cluster: &inventory.Cluster{Topology: inventory.Stacked}}}
		err := p.requireOneLeft(t.Context(), nil, unread, Removal{
			Members:    []inventory.Host{{Name: "leaves"}},
			Registered: func(context.Context) ([]string, error) { return strings.Fields(c.registered), nil },
		})
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
