package wide

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
)

// Version2 measures version 2 of the API. It needs no Client.
func (s *Suite) Version2(ctx context.Context) error {
	s.ctx = ctx
	for _, n := range []int{10, 5000} {
		s.directory(n)
	}
	var first struct{ Node struct{ ModifiedIndex int } }
	s.do(func() error {
		text, err := s.fetch(http.MethodPut, "/v2/keys/watched/first", form, nil)
		return cmp.Or(err, json.Unmarshal(text, &first), each(899, func(i int) error { return s.set(fmt.Sprint("other/", i)) }), s.set("last"))
	})
	since := fmt.Sprint("?wait=true&recursive=true&waitIndex=", first.Node.ModifiedIndex)
	s.measure("v2: watch the first of 900 changes", func() error { return s.v2(http.MethodGet, "keys/watched"+since, "") })
	s.measure("v2: watch the last of 900 changes", func() error { return s.v2(http.MethodGet, "keys/last"+since, "") })
	for _, path := range []string{"members", "stats/self", "stats/store"} {
		s.measure("v2: "+path, func() error { return s.v2(http.MethodGet, path, "") })
	}
	return s.err
}

const form = "application/x-www-form-urlencoded"

var formValue = "value=" + strings.Repeat("v", 256)

func (s *Suite) v2(verb, path, body string) error {
	return errorOf(s.fetch(verb, "/v2/"+path, form, []byte(body)))
}

func (s *Suite) set(key string) error { return s.v2(http.MethodPut, "keys/"+key, formValue) }

func (s *Suite) directory(n int) {
	title := fmt.Sprintf("v2, %d keys: ", n)
	fill := func() error { return each(n, func(i int) error { return s.set(fmt.Sprintf("dir/%d/%d", i%10, i)) }) }
	s.do(fill)
	for _, request := range []struct{ name, verb, path, body string }{
		{"get", http.MethodGet, "dir/0/0", ""},
		{"get with a quorum", http.MethodGet, "dir/0/0?quorum=true", ""},
		{"list recursively", http.MethodGet, "dir?recursive=true&sorted=true", ""},
		{"set", http.MethodPut, "dir/0/0", formValue},
		{"set with a TTL", http.MethodPut, "dir/0/0?ttl=1000", formValue},
		{"compare and swap", http.MethodPut, "dir/0/0?prevValue=" + strings.TrimPrefix(formValue, "value="), formValue},
		{"append", http.MethodPost, "queue", formValue},
	} {
		s.measure(title+request.name, func() error { return s.v2(request.verb, "keys/"+request.path, request.body) })
	}
	s.measure(title+"set and delete", func() error { return cmp.Or(s.set("dir/more"), s.v2(http.MethodDelete, "keys/dir/more", "")) })
	s.measureAfter(title+"delete recursively", fill, func() error { return s.v2(http.MethodDelete, "keys/dir?recursive=true", "") })
	s.do(func() error { return s.set("dir/0/0") })
	s.measure(title+"list after their deletion", func() error { return s.v2(http.MethodGet, "keys/dir?recursive=true", "") })
}
