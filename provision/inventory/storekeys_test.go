package inventory

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestStoreSettings(t *testing.T) {
	const keys = "aws_access_key_id = id\naws_secret_access_key = HIDDEN\n"
	const admin = "[admin]\naws_access_key_id = boss\naws_secret_access_key = other\n"
	t.Setenv("AWS_PROFILE", "admin")
	for _, c := range []struct{ file, settings, problem string }{
		{file: keys},
		{file: "[backup]\n" + keys},
		{file: admin + "[default]\n" + keys},
		{file: "\uFEFF# keys\r\n[default]\r\nAWS_ACCESS_KEY_ID=id ; a comment\r\naws_secret_access_key = \"HIDDEN\""},
		{file: admin + "[profile backup]\n" + keys, settings: "profile: backup, region: eu-1, addressing: path, proxy: 'http://proxy:3128'"},
		{file: admin + "[backup]\n" + keys, problem: "write one of these: admin, backup"},
		{file: keys, settings: "profile: backup", problem: `has no profile "backup"`},
		{file: "aws_access_key_id = id\n", problem: "has no aws_secret_access_key"},
		{file: "[HIDDEN\n", problem: "has no aws_access_key_id"},
		{file: keys + "ca_bundle = keys\n", problem: "has no certificate"},
		{file: keys, settings: "ca: none.pem", problem: "backup.ca: open"},
		{file: keys, settings: "recipient: AGE-SECRET-KEY-1HIDDEN", problem: "is a private key"},
		{file: keys, settings: "recipient: age1" + strings.Repeat("q", 58), problem: "is not a public key"},
		{file: keys, settings: "endpoint: 'https://example.com/s3'", problem: "has a path"},
		{file: keys, settings: "endpoint: 'https://id:HIDDEN@example.com'", problem: "must not contain a password"},
		{file: keys, settings: "proxy: 'http://id:HIDDEN@proxy'", problem: "has a password"},
		{file: keys, settings: "addressing: dns", problem: "write auto, path or virtual"},
		{file: keys, settings: "reach: 7", problem: "backup.reach"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "keys"), []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprintf("cluster: prod\ncontrollers: [10.0.0.1]\nbackup: {to: 'S3://bucket', credentials: keys, %s}\n", c.settings)
		cluster, _, err := Load(filepath.Join(dir, "muster.yaml"), strings.NewReader(text))
		switch {
		case (err == nil) != (c.problem == ""), err != nil && (!strings.Contains(err.Error(), c.problem) || strings.Contains(err.Error(), "HIDDEN")):
			t.Errorf("%q: %v", c, err)
		case err == nil && (string(cluster.Backup.Keys()) != "[default]\n"+keys || cluster.Backup.To != "s3://bucket"):
			t.Errorf("%q: the hosts get %q for %s", c, cluster.Backup.Keys(), cluster.Backup.To)
		}
	}
}
