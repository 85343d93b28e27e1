package inventory

import (
	"slices"
	"strings"
	"testing"
)

func TestQuota(t *testing.T) {
	for text, want := range map[string]string{
		"":                  "",
		"quota: 8GiB":       "8589934592",
		"quota: 8Gi":        "8589934592",
		"quota: 1.5 GB":     "1500000000",
		"quota: 2147483648": "2147483648",
		"quota: 8GiB\nserver: {flags: {snapshot-count: 20000}}":   "8589934592",
		"quota: 8GiB\nserver: {flags: {quota-backend-bytes: -1}}": "-1",
		"quota: 8":      "refused",
		"quota: -1":     "refused",
		"quota: ''":     "refused",
		"quota: much":   "refused",
		"quota: 9EiB":   "refused",
		"quota: 1,5GiB": "refused",
	} {
		c, _, err := Load("muster.yaml", strings.NewReader("cluster: c\ncontrollers: [10.0.0.1]\n"+text))
		got := "refused"
		if err == nil {
			got = c.Hosts[0].Server.Flags[quotaFlag]
		}
		if got != want {
			t.Errorf("%q: got %q (%v), want %q", text, got, err, want)
		}
	}
}

func TestOverriddenQuotaHasWarning(t *testing.T) {
	for text, want := range map[string]bool{
		"quota: 8GiB": false,
		"server: {flags: {quota-backend-bytes: 2147483648}}":              false,
		"quota: 8GiB\nserver: {flags: {quota-backend-bytes: 8589934592}}": false,
		"quota: 8GiB\nserver: {flags: {quota-backend-bytes: 2147483648}}": true,
	} {
		_, warnings, err := Load("muster.yaml", strings.NewReader("cluster: c\ncontrollers: [10.0.0.1]\n"+text))
		if got := slices.ContainsFunc(warnings, func(w Warning) bool { return w.Field == "quota" }); err != nil || got != want {
			t.Errorf("%q: the warnings are %v (%v)", text, warnings, err)
		}
	}
}

func TestLimitGrowth(t *testing.T) { testSwitch(t, "limitGrowth", "limit-growth") }
func TestCompressLog(t *testing.T) { testSwitch(t, "compressLog", "compress-raft-log") }

func testSwitch(t *testing.T, key, flag string) {
	t.Helper()
	for text, want := range map[string]string{
		"":              "true",
		key + ": false": "",
		key + ": true":  "true",
		key + ": true\nserver: {binary: /bin/sh}":              "",
		key + ": true\nserver: {flags: {" + flag + ": false}}": "false",
	} {
		c, _, err := Load("muster.yaml", strings.NewReader("cluster: c\ncontrollers: [10.0.0.1]\n"+text))
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Hosts[0].Server.Flags[flag]; got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
