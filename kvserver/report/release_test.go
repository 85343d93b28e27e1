package report

import "testing"

func TestReleaseOfMetrics(t *testing.T) {
	var metrics string
	for _, c := range []struct{ added, want string }{
		{`etcd_server_version{server_version="3.7.3"} 1`, ""},
		{"muster_raft_log_entries 7", "0.1.0"},
		{"muster_write_duration_seconds_count 0", "0.2.0"},
		{"muster_history_conflicts 0", "0.3.0"},
		{`muster_build_info{goversion="go1.30",version="0.12.1-rc.1"} 1`, "0.12.1-rc.1"},
	} {
		metrics += c.added + "\n"
		if got := ReleaseOfMetrics([]byte(metrics)); got != c.want {
			t.Errorf("with %s: %q, want %q", c.added, got, c.want)
		}
	}
}

func TestReleaseOfProgram(t *testing.T) {
	for program, want := range map[string]string{
		stampPattern.String() + "\xff" + stamp + "1>": Release(),
		"no musterd, but muster_history_conflicts":    "",
	} {
		if got := ReleaseOfProgram([]byte(program)); got != want {
			t.Errorf("%q: %q, want %q", program, got, want)
		}
	}
}
