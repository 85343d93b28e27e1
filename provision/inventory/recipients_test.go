package inventory

import (
	"strings"
	"testing"

	"filippo.io/age"
)

func TestBackupRecipients(t *testing.T) {
	const ssh = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl"
	const plain = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	hybrid, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	keys := strings.NewReplacer("AGE", plain, "SSH", ssh, "HYBRID", hybrid.Recipient().String())
	for written, want := range map[string]string{
		"AGE":                 "AGE",
		"[AGE]":               "AGE",
		"SSH alice, at home":  "SSH",
		"[AGE, SSH]":          "AGE,SSH",
		"[SSH pipeline, AGE]": "AGE,SSH",
		"SSH pipeline, AGE":   "AGE,SSH",
		"[]":                  "backup.recipient: is empty",
		"[AGE, AGE]":          "backup.recipient[1]: is the same key as backup.recipient[0]",
		"[AGE, age1typo]":     "backup.recipient[1]: is not a public key",
		"AGE,age1typo":        "backup.recipient[1]: is not a public key",
		"['SSH alice, AGE']":  "backup.recipient[0]: has several keys",
		"[AGE, HYBRID]":       "only one of the two is a post-quantum key",
		"[[AGE]]":             "backup.recipient[0]: is a list",
	} {
		text := "cluster: prod\ncontrollers: [192.0.2.10]\nbackup:\n  recipient: " + keys.Replace(written) + "\n"
		switch c, _, err := Load("muster.yaml", strings.NewReader(text), WithoutSSH()); {
		case err != nil && !strings.Contains(err.Error(), want):
			t.Errorf("%s: %v, want %s", written, err, want)
		case err == nil && c.Backup.Recipient != keys.Replace(want):
			t.Errorf("%s: got %s, want %s", written, c.Backup.Recipient, want)
		}
	}
}
