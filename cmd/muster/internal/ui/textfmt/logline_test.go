package textfmt

import (
	"strings"
	"testing"
)

func TestReadableLine(t *testing.T) {
	for line, want := range map[string]string{
		"Started musterd.service.": "Started musterd.service.",
		`{"ts":"2026-12-21T05:46:09Z","level":"warn","msg":"health check failed","path":"/readyz","report":"[+]a ok\n[-]b failed","term":2,"urls":["a","b"],"error":null}`: `warn  health check failed  path=/readyz  report="[+]a ok\n[-]b failed"  term=2  urls=["a","b"]  error=null`,
		`{"level":"info","ts":"2026","caller":"etcdmain/etcd.go:64","msg":"Running: "}`:                                                                                    "info  Running: ",
		`{"no": "log"}`: `{"no": "log"}`,
		`{"msg":`:       `{"msg":`,
		"":              "",
	} {
		if got := ReadableLine(line); got != want {
			t.Errorf("%s\nis shown as\n%s\nwant\n%s", line, got, want)
		}
	}
	for line, want := range map[string]bool{
		`{"level":"error","msg":"stopped"}`: true, `{"level":"info","msg":"an error"}`: false,
		"error: the disk is full": true, "Failed with result 'exit-code'.": false,
	} {
		if got := IsFailure(line); got != want {
			t.Errorf("isFailure(%s) = %v", line, got)
		}
	}
}

func TestQuotesAreCutToTheirCause(t *testing.T) {
	for line, want := range map[string]string{
		`{"level":"fatal","msg":"no start","error":"disk full","stacktrace":"main"}`: "no start: disk full",
		strings.Repeat("x", 200) + ": open ca.crt: no such file":                     "... open ca.crt: no such file",
		"open ca.crt: no such file":                                                  "open ca.crt: no such file",
	} {
		if got := CauseOfLine(line); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
