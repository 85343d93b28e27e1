package inventory

import (
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// minBackupEvery keeps a typing error from writing an object for every write.
const minBackupEvery = Lifetime(time.Second)

// bucketKeys are the keys of a backup that only a bucket uses.
var bucketKeys = []string{"profile", "ca", "region", "addressing", "proxy"}

var regionShape = regexp.MustCompile(`^[\w.-]+$`)

// checkArchive checks the continuous backup, and reads its credentials.
func (d *document) checkArchive(c *Cluster) {
	b := c.Backup
	if !d.given("backup.to") {
		for _, key := range append([]string{"endpoint", "credentials", "every", "reach", "keepDaily", "keepMonthly"}, bucketKeys...) {
			if f := join("backup", key); d.given(f) {
				d.problem(f, "belongs to a continuous backup, which has no location", "write to: s3://BUCKET/PREFIX beside it")
			}
		}
		return
	}
	d.checkArchivePlace(c)
	if f := "backup.every"; d.given(f) && b.Every < minBackupEvery {
		d.problem(f, fmt.Sprintf("%s is too short", b.Every), "write 1s or more")
	}
	if f := "backup.reach"; d.given(f) && b.Reach < Lifetime(time.Hour) {
		d.warn(f, fmt.Sprintf("%s is less than an hour, and older states are deleted", b.Reach), "for a month, write 30d")
	}
	d.checkKept("backup.keepDaily", b.KeepDaily, "days")
	d.checkKept("backup.keepMonthly", b.KeepMonthly, "months")
	if d.given("backup.credentials") {
		d.readStoreKeys(b)
	} else if f := "backup.profile"; d.given(f) {
		d.problem(f, "belongs to credentials, which are not named", "write credentials: PATH beside it")
	}
	if f := "backup.ca"; d.given(f) {
		d.readStoreCA(b, f)
	}
}

func (d *document) checkKept(field string, number int, unit string) {
	if number < 0 || number > maxBackups {
		d.problem(field, fmt.Sprintf("%d is not a valid number of %s", number, unit), fmt.Sprintf("write a number from 0 to %d", maxBackups))
	}
}

func (d *document) checkArchivePlace(c *Cluster) {
	b, f := c.Backup, "backup.to"
	place, inBucket := plainURL(b.To, "s3")
	if inBucket = inBucket && place.Port() == ""; inBucket {
		b.To = "s" + b.To[1:] // it may be written S3://
	}
	switch {
	case !inBucket && !filepath.IsAbs(b.To):
		d.problem(f, fmt.Sprintf("%q is not a backup location", printable(b.To)),
			"write s3://BUCKET/PREFIX, or the absolute path of a directory that all hosts share")
	case !inBucket && c.Topology == Stacked:
		d.problem(f, "a member in a static pod cannot write to a directory of the host", "write s3://BUCKET/PREFIX")
	case !inBucket:
		d.checkDataDir(f, b.To, "/mnt/backup")
		if slices.ContainsFunc(c.Hosts, func(h Host) bool { return strings.HasPrefix(b.To+"/", h.Server.DataDir+"/") }) {
			d.warn(f, "is in a data directory, so the backup is lost with the data", "write a directory on a file server, such as /mnt/backup")
		}
	case strings.Count(place.Host, ".") > 1 && strings.Trim(place.Path, "/") != "" && b.Endpoint+b.Region == "":
		d.warn(f, fmt.Sprintf("%q is taken for a bucket at AWS, but looks like a server", printable(place.Host)),
			fmt.Sprintf("if it is one, write endpoint: https://%s and to: s3:/%s; otherwise write the region of the bucket",
				printable(place.Host), printable(place.Path)))
	}
	d.checkStoreAccess(b, inBucket)
}

func (d *document) checkStoreAccess(b *Backup, inBucket bool) {
	switch endpoint, ok := plainURL(b.Endpoint, "http", "https"); {
	case !d.given("backup.endpoint"):
	case strings.Contains(b.Endpoint, "@"):
		d.problem("backup.endpoint", "an inventory must not contain a password", "write the keys into the file of backup.credentials")
	case !inBucket || !ok:
		d.problem("backup.endpoint", fmt.Sprintf("%q is not the endpoint of an S3 service", printable(b.Endpoint)),
			"write a URL such as https://s3.example.com, with to: s3://BUCKET/PREFIX")
	case strings.Trim(endpoint.Path, "/") != "":
		d.problem("backup.endpoint", fmt.Sprintf("%q has a path, which is not supported", printable(b.Endpoint)), "write only the scheme and the host; bucket and prefix belong in backup.to")
	}
	for _, key := range bucketKeys {
		if f := join("backup", key); d.given(f) && filepath.IsAbs(b.To) {
			d.problem(f, "has no effect on a backup in a directory", "remove it, or write to: s3://BUCKET/PREFIX")
		}
	}
	if f := "backup.region"; d.given(f) && !regionShape.MatchString(b.Region) {
		d.problem(f, fmt.Sprintf("%q is not a region", printable(b.Region)), "write one such as eu-central-1")
	}
	if f := "backup.addressing"; d.given(f) && !slices.Contains([]string{"auto", "path", "virtual"}, b.Addressing) {
		d.problem(f, fmt.Sprintf("%q is not an addressing style", printable(b.Addressing)), "write auto, path or virtual")
	}
	if _, ok := plainURL(b.Proxy, "http", "https", "socks5"); d.given("backup.proxy") && !ok {
		d.problem("backup.proxy", "is not the URL of a proxy, or has a password", "write one such as http://proxy.example.com:3128")
	}
}

// plainURL accepts what musterd accepts: a URL with a host, and without user, query or fragment.
func plainURL(text string, schemes ...string) (*url.URL, bool) {
	if strings.ContainsAny(text, "?#") {
		return nil, false
	}
	u, err := url.Parse(text)
	return u, err == nil && u.Host != "" && u.User == nil && slices.Contains(schemes, u.Scheme)
}
