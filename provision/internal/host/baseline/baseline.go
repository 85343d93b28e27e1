// Package baseline describes a machine as far as the members and the kube-apiservers depend on it, and says what has
// changed between two descriptions. A picture has no secret. A change is evidence for a person, and decides nothing.
package baseline

import (
	"cmp"
	"context"
	_ "embed"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/query"
	"muster/provision/remote"
)

// Picture is the recorded state of a machine, dated by its own clock. The zero value means that nothing is recorded.
type Picture struct {
	Taken time.Time `json:"taken"`
	Items []Item    `json:"items"`
}

// Item is one thing in a picture.
type Item struct {
	Kind string `json:"kind"`
	// Owner is the unit or the manifest that reads the item when it starts.
	Owner string `json:"owner,omitempty"`
	Name  string `json:"name,omitempty"`
	Value string `json:"value,omitempty"`
	// Changed is zero if it is unknown.
	Changed time.Time `json:"changed,omitzero"`
}

// run is the kind of the item that identifies the present process of an owner.
const run = "run"

func (i Item) is(other Item) bool {
	return i.Kind == other.Kind && i.Owner == other.Owner && i.Name == other.Name
}

//go:embed scripts/picture.sh
var script string

// HostFile is where a machine keeps its picture of the last verified operation, for other workstations.
func HostFile(cluster string) string { return "/var/cache/muster-" + cluster + ".picture1" }

// Mode says how much of the present picture a machine keeps from now on.
type Mode string

// KeepOwn is for the items of WithOwn.
const (
	Read    Mode = "read"
	Keep    Mode = "keep"
	KeepOwn Mode = "own"
)

// Take returns the present picture of a machine, and with Read the one that the machine keeps.
// The owners are the unit or the manifest of its member, if it has one.
func Take(ctx context.Context, host *remote.Host, cluster string, owners []string, mode Mode) (now, kept Picture, err error) {
	const limit = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, host.Limit(limit))
	defer cancel()
	const label = "record the state of the machine"
	result, err := query.Run(ctx, host, remote.Command{
		Label: label, Functions: hostdata.APIServerUnitsFunction, Script: script,
		Args: append([]string{string(mode), HostFile(cluster)}, owners...),
	})
	if err != nil {
		return now, kept, err
	}
	if result.Get("now").Err != nil && mode != Read {
		// The script cannot see the failure, and has kept a picture with a gap. Later runs would report its items as new.
		_, err = host.Run(ctx, remote.Command{Label: "remove an incomplete baseline", Script: `rm -f -- "$1"`, Args: []string{HostFile(cluster)}})
	}
	if err = cmp.Or(query.Explain(host.Name(), label, result.Err()), err); err != nil {
		return now, kept, err
	}
	return parse(result.Get("now").Output), parse(result.Get("kept").Output), nil
}

func parse(text string) (p Picture) {
	for line := range strings.Lines(text) {
		fields := append(strings.Split(strings.TrimSuffix(line, "\n"), "\t"), "", "", "", "")
		item := stable(Item{Kind: fields[0], Owner: fields[1], Name: fields[2], Value: fields[3], Changed: timeOf(fields[4])})
		switch at := slices.IndexFunc(p.Items, item.is); {
		case item.Kind == "time":
			p.Taken = timeOf(item.Value)
		case at >= 0: // the last flag and the last mount count
			p.Items[at] = item
		case item.Kind != "":
			p.Items = append(p.Items, item)
		}
	}
	return p
}

func timeOf(seconds string) time.Time {
	if n, err := strconv.ParseInt(seconds, 10, 64); err == nil {
		return time.Unix(n, 0)
	}
	return time.Time{}
}

var (
	interfaceLine = regexp.MustCompile(`^\d+: ([^:@]+)\S* <(\S*)> (mtu \d+)`)
	addressLine   = regexp.MustCompile(`^\d+: (\S+) +inet6? (\S+)`)
	routeDetail   = regexp.MustCompile(` (proto|scope|expires|pref|nhid) \S+| linkdown`)
)

// stable reduces a line of ip to the words that stay the same while nothing changes.
func stable(i Item) Item {
	switch i.Kind {
	case "interface":
		if m := interfaceLine.FindStringSubmatch(i.Name); m != nil {
			i.Name, i.Value = m[1], "down, "+m[3]
			if strings.Contains(m[2], "LOWER_UP") {
				i.Value = "up, " + m[3]
			}
		}
	case "address":
		if m := addressLine.FindStringSubmatch(i.Name); m != nil {
			i.Name = m[2] + " on " + m[1]
		}
	case "route", "rule":
		i.Name, i.Value = strings.TrimSpace(routeDetail.ReplaceAllString(i.Name+" "+i.Value, "")), ""
	}
	return i
}

// Following returns the picture to keep of a machine that works. A program has tried its files and flags only
// if it has started since the earlier picture, so the others keep their earlier items.
func (p Picture) Following(earlier Picture) Picture {
	untried := func(i Item) bool {
		return slices.ContainsFunc(p.Items, func(process Item) bool {
			return process.Kind == run && process.Owner == i.Owner && process.Value != "" && slices.Contains(earlier.Items, process)
		})
	}
	next := Picture{Taken: p.Taken, Items: slices.DeleteFunc(slices.Clone(p.Items), untried)}
	for _, i := range earlier.Items {
		if untried(i) {
			next.Items = append(next.Items, i)
		}
	}
	return next
}
