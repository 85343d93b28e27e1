package actual

import (
	"strings"
	"testing"

	"muster/provision/hint"
)

// A record of a later version is not taken for a foreign file, which the user
// would be told to move away.
func TestRecordsOfALaterFormat(t *testing.T) {
	for name, read := range map[string]func(string) error{
		"cluster.json": func(line string) error { _, err := parseRecord(line); return err },
		"restore.json": func(line string) error { _, err := parseRestoring(line); return err },
		"adopted.json": func(line string) error { _, err := parseAdoption(line); return err },
	} {
		for line, want := range map[string]string{
			``:              "",
			`{}`:            "",
			`{"format": 1}`: "",
			`{"format": 2, "cluster": {}, "begun": 1, "done": ""}`: name + " on the host has format 2, but this muster version reads format 1: use the muster version that wrote it",
			`{"format": 1, "cluster": {}, "begun": 1, "done": ""}`: name + " on the host is not a valid record",
			`[`: name + " on the host is not a valid record",
		} {
			if err := read(line); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error()+": "+hint.Of(err), want) {
				t.Errorf("%s with %s: error %v, want %q", name, line, err, want)
			}
		}
	}
}
