package inventory

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// minBackupEvery keeps a typing error from writing an object for every write.
const minBackupEvery = Lifetime(time.Second)

// agePublicKey is the shape of what age-keygen prints.
var agePublicKey = regexp.MustCompile(`^age1[0-9a-z]{58}$`)

// checkArchive checks the continuous backup, and reads its credentials.
func (d *document) checkArchive(c *Cluster) {
	b := c.Backup
	if !d.given("backup.to") {
		for _, key := range []string{"endpoint", "credentials", "every", "reach", "recipient"} {
			if f := join("backup", key); d.given(f) {
				d.problem(f, "belongs to a continuous backup, which has no place", "write to: s3://BUCKET/PREFIX beside it")
			}
		}
		return
	}
	d.checkArchivePlace(c)
	if f := "backup.every"; d.given(f) && b.Every < minBackupEvery {
		d.problem(f, fmt.Sprintf("%s is too short", b.Every), "write 1s or more")
	}
	if f := "backup.recipient"; d.given(f) && !agePublicKey.MatchString(b.Recipient) {
		d.problem(f, fmt.Sprintf("%q is not an age public key", printable(b.Recipient)), "write the one that age-keygen prints: age1...")
	}
	if f := "backup.credentials"; d.given(f) {
		b.Credentials = d.expandPath(b.Credentials)
		text, err := os.ReadFile(b.Credentials)
		switch {
		case err != nil:
			d.problem(f, err.Error(), "write the path of a file with the keys for the store")
		case !strings.Contains(string(text), "aws_access_key_id"):
			d.problem(f, b.Credentials+" has no aws_access_key_id", "write the file as ~/.aws/credentials: [default], aws_access_key_id = ..., aws_secret_access_key = ...")
		}
		b.keys = string(text)
	}
}

func (d *document) checkArchivePlace(c *Cluster) {
	b, f := c.Backup, "backup.to"
	place, err := url.Parse(b.To)
	inBucket := err == nil && place.Scheme == "s3" && place.Host != ""
	switch {
	case !inBucket && !filepath.IsAbs(b.To):
		d.problem(f, fmt.Sprintf("%q is not the place of a backup", printable(b.To)), "write s3://BUCKET/PREFIX, or the absolute path of a directory that all hosts share")
	case !inBucket && c.Topology == Stacked:
		d.problem(f, "a member in a static pod cannot write to a directory of the host", "write s3://BUCKET/PREFIX")
	case !inBucket:
		d.checkDataDir(f, b.To)
	}
	for i, h := range c.Hosts {
		if h.Server.Binary != "" {
			d.problem(f, "etcd writes no continuous backup", "remove it, or "+join(element("controllers", i), "server.binary"))
			break
		}
	}
	f = "backup.endpoint"
	if !d.given(f) {
		return
	}
	endpoint, err := url.Parse(b.Endpoint)
	if !inBucket || err != nil || endpoint.Host == "" || endpoint.Scheme != "https" && endpoint.Scheme != "http" {
		d.problem(f, fmt.Sprintf("%q is not the endpoint of an S3 store", printable(b.Endpoint)), "write a URL such as https://s3.example.com, with to: s3://BUCKET/PREFIX")
	}
}
