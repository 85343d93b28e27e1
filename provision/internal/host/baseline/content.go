package baseline

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// SumAt returns the beginning of the SHA-256 that a file had at some time; empty if the picture does not show that.
func (p Picture) SumAt(file string, at time.Time) string {
	for _, i := range p.Items {
		if i.Kind == "content" && i.Name == file && p.Taken.After(at) && !p.changed(i).After(at) {
			return i.Value
		}
	}
	return ""
}

// Had reports whether a file is known to have had some content at a time.
func (p Picture) Had(file, content string, at time.Time) bool {
	sum := p.SumAt(file, at)
	return sum != "" && strings.HasPrefix(fmt.Sprintf("%x", sha256.Sum256([]byte(content))), sum)
}

// Dated gives a file its earlier time if it was only written again while its program kept running.
func (p Picture) Dated(earlier Picture) Picture {
	same := func(i Item) bool {
		at := slices.IndexFunc(p.Items, i.is)
		return at >= 0 && slices.ContainsFunc(earlier.Items, func(was Item) bool { return was.is(i) && was.Value == p.Items[at].Value })
	}
	p.Items = slices.Clone(p.Items)
	for at, i := range p.Items {
		if i.Kind == "file" && same(Item{Kind: "content", Owner: i.Owner, Name: i.Name}) && same(Item{Kind: run, Owner: i.Owner}) {
			p.Items[at].Changed = earlier.changed(i)
		}
	}
	return p
}

// delivered are the files of a kube-apiserver that muster writes. picture.sh has them, too.
var delivered = regexp.MustCompile(`^/etc/kubernetes/pki/(etcd/ca\.crt|apiserver-etcd-client\.(crt|key))$`)

// WithOwn returns the picture with what muster installs as a later picture has it.
func (p Picture) WithOwn(later Picture, owners []string) Picture {
	own := func(i Item) bool {
		return slices.Contains(owners, i.Owner) || slices.Contains(owners, i.Name) || delivered.MatchString(i.Name)
	}
	p.Items = slices.DeleteFunc(slices.Clone(p.Items), own)
	for _, i := range later.Items {
		if own(i) {
			p.Items = append(p.Items, i)
		}
	}
	return p
}
