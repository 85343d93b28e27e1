package inventory

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestHostsInheritEveryKey(t *testing.T) {
	checkInherit(t, (*Server).inherit)
	checkInherit(t, (*SSH).inherit, "Address", "HostKey")
}

// checkInherit tries each field of T. Those in ofOneMachine must not be inherited.
func checkInherit[T any](t *testing.T, inherit func(*T, T), ofOneMachine ...string) {
	t.Helper()
	for field := range reflect.TypeFor[T]().Fields() {
		if !field.IsExported() {
			continue
		}
		var cluster, host T
		reflect.ValueOf(&cluster).Elem().FieldByIndex(field.Index).Set(nonZero(field.Type))
		inherit(&host, cluster)
		want := !slices.Contains(ofOneMachine, field.Name)
		if got := reflect.DeepEqual(host, cluster); got != want {
			t.Errorf("%T.inherit copies %s: %t, want %t", host, field.Name, got, want)
		}
	}
}

func nonZero(of reflect.Type) reflect.Value {
	switch of.Kind() {
	case reflect.Bool:
		return reflect.ValueOf(true).Convert(of)
	case reflect.Pointer:
		return reflect.New(of.Elem())
	case reflect.Slice:
		return reflect.MakeSlice(of, 1, 1)
	case reflect.Map:
		value := reflect.MakeMap(of)
		value.SetMapIndex(nonZero(of.Key()), nonZero(of.Elem()))
		return value
	case reflect.Struct:
		value := reflect.New(of).Elem()
		for field, part := range value.Fields() {
			if field.IsExported() {
				part.Set(nonZero(field.Type))
			}
		}
		return value
	default: // a number or a string
		return reflect.ValueOf('a').Convert(of)
	}
}

func TestProtectionsAreOnUntilTheyAreNamed(t *testing.T) {
	const etcd, musterd = "server: {binary: /etcd}\n", "map[compress-raft-log:true limit-growth:true]"
	for extra, want := range map[string]string{
		"":                                       musterd + " daily true",
		"limitGrowth: false\ncompressLog: false": "map[] daily true",
		"backup: {schedule: never}":              musterd + " never true",
		"backup: {to: /mnt/backup}":              musterd + " daily true",
		etcd:                                     "map[] daily true",
		etcd + "backup: {to: /mnt/backup}":       "map[] hourly true",
		"topology: stacked":                      musterd + " daily true",
		"kubernetes: {apiservers: [192.0.2.20]}": musterd + " daily true",
		"topology: stacked\nkubernetes: {saveKeys: false}":               musterd + " daily false",
		"topology: stacked\nignoreWarnings: [no-kubernetes-keys]":        musterd + " daily false",
		"server: {binary: /etcd, flags: {auto-compaction-retention: 0}}": "map[auto-compaction-retention:0] daily true",
	} {
		c, _, err := Load("muster.yaml", strings.NewReader("cluster: prod\ncontrollers: [192.0.2.10]\n"+extra), OptionalServer())
		if err != nil {
			t.Fatalf("%s: %v", extra, err)
		}
		if got := fmt.Sprint(c.Hosts[0].Server.Flags, " ", c.Backup.Schedule, " ", c.Kubernetes != nil && c.Kubernetes.SaveKeys); got != want {
			t.Errorf("%q gives %s, want %s", extra, got, want)
		}
	}
}
