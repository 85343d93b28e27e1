package inventory

import (
	"reflect"
	"slices"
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
