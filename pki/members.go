package pki

import (
	"os"
	"path/filepath"
)

// MembersDir is the folder of a certificate directory that has the member list of each cluster.
const MembersDir = "members"

// admitMembers has no effect in a directory that git ignores as a whole.
const admitMembers = "# The member lists contain no secret, and every checkout needs them.\n!*.json\n"

// MakeMembersDir creates MembersDir in a certificate directory, so that git takes its files with the certificates.
func MakeMembersDir(dir string) error {
	members := filepath.Join(dir, MembersDir)
	if err := os.MkdirAll(members, dirMode); err != nil {
		return err
	}
	return createGitRules(members, admitMembers)
}
