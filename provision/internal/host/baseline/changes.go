package baseline

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// Change is a difference between two pictures of a machine.
type Change struct {
	Kind, Text string
	// Time is zero if it is unknown.
	Time time.Time
	// Weight is higher for a change that is more likely the cause.
	Weight int
}

// kinds has the noun for each kind of item, and the weight of its change.
var kinds = map[string]struct {
	noun   string
	weight int
}{
	"mount": {"mount", 9}, "address": {"address", 8}, "flag": {"flag", 7}, "route": {"route", 6}, "rule": {"routing rule", 6},
	"interface": {"interface", 5}, "content": {"file", 5}, "file": {"file", 5}, "hosts": {"line of /etc/hosts", 4}, "resolver": {"name resolution", 4},
	"program": {"program", 5}, "place": {"the real path of", 8},
	"unit": {"unit", 3}, "hostname": {"host name", 3}, "kernel": {"kernel", 2}, "boot": {"boot", 1},
}

// named is added to the weight of a change that the symptoms mention.
const named = 5

// Since returns what has changed since an earlier picture. The symptoms are the texts of the findings.
func (p Picture) Since(earlier Picture, symptoms string) (all []Change) {
	add := func(i Item, text string) {
		kind, known := kinds[i.Kind]
		if !known || slices.ContainsFunc(all, func(c Change) bool { return c.Text == text }) { // several programs can read one file
			return
		}
		if i.Kind == "mount" && !p.uses(i.Name) && !earlier.uses(i.Name) {
			return
		}
		c := Change{Kind: i.Kind, Text: text, Time: p.changed(i), Weight: kind.weight}
		mentioned := func(word string) bool { return len(word) > len("eth0") && strings.Contains(symptoms, word) }
		if i.Name != i.Owner && slices.ContainsFunc(strings.Fields(i.Name), mentioned) { // a flag says more than its manifest
			c.Weight += named
		}
		all = append(all, c)
	}
	for _, now := range p.Items {
		at := slices.IndexFunc(earlier.Items, now.is)
		switch {
		case at < 0 && p.isNews(now, earlier):
			add(now, "new "+now.title()+now.detail())
		case at < 0 || earlier.Items[at].Value == now.Value:
		case now.Kind == "mount" && earlier.Items[at].Value == strings.Split(now.Value, ",")[0]: // release 0.7.0 kept only the first option
		case now.Kind == "boot":
			add(now, "the machine has rebooted")
		case now.Kind == "content":
			add(now, now.title()+" has other content")
		case strings.HasPrefix(now.Value, "(hidden"):
			add(now, now.title()+" has another value")
		default:
			add(now, fmt.Sprintf("%s is %s, and was %s", now.title(), now.Value, earlier.Items[at].Value))
		}
	}
	for _, was := range earlier.Items {
		if !slices.ContainsFunc(p.Items, was.is) && earlier.isNews(was, p) {
			add(was, was.title()+was.detail()+" is gone")
		}
	}
	return all
}

// isNews reports whether an item that the other picture lacks says more than another such item does. A flag comes and goes
// with its unit, and a file enters and leaves the picture with the flag that names it.
func (p Picture) isNews(i Item, other Picture) bool {
	has := func(p Picture, is func(Item) bool) bool {
		return slices.ContainsFunc(p.Items, func(flag Item) bool { return flag.Kind == "flag" && flag.Owner == i.Owner && is(flag) })
	}
	names := func(flag Item) bool { return flag.Value == i.Name }
	switch i.Kind {
	case "content", "place":
		return false
	case "flag", "program":
		return has(other, func(Item) bool { return true })
	case "file":
		return !has(p, names) || has(other, names)
	}
	return true
}

// uses reports whether a file or a directory of the picture lies below a mount point.
func (p Picture) uses(point string) bool {
	below := func(file string) bool { return strings.HasPrefix(file+"/", strings.TrimSuffix(point, "/")+"/") }
	return slices.ContainsFunc(p.Items, func(i Item) bool { return i.Owner != "" && (below(i.Name) || below(i.Value)) })
}

// changed returns the time of a change, which for a content is that of its file.
func (p Picture) changed(i Item) time.Time {
	if i.Kind == "content" {
		i.Kind = "file"
	}
	if at := slices.IndexFunc(p.Items, i.is); at >= 0 {
		return p.Items[at].Changed
	}
	return time.Time{}
}

func (i Item) title() string {
	title := strings.TrimSpace(kinds[i.Kind].noun + " " + i.Name)
	if i.Kind == "flag" {
		title += " in " + path.Base(i.Owner)
	}
	return title
}

func (i Item) detail() string {
	if i.Value == "" || i.Kind == "file" || strings.HasPrefix(i.Value, "(hidden") {
		return ""
	}
	return " (" + i.Value + ")"
}
