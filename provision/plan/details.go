package plan

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/provision/inventory"
	"muster/provision/inventory/serverflag"
)

// notSet is the value of a flag that one side of a change lacks.
const notSet = "not set"

// inventoryKeys are the keys that decide a flag or a setting of a unit, and how they write its value.
var inventoryKeys = map[string]struct {
	key   string
	value func(string) string
}{
	"--backup-to":                 {key: "backup.to"},
	"--backup-endpoint":           {key: "backup.endpoint"},
	"--backup-region":             {key: "backup.region"},
	"--backup-addressing":         {key: "backup.addressing"},
	"--backup-proxy":              {key: "backup.proxy"},
	"--backup-recipient":          {key: "backup.recipient"},
	"--backup-every":              {"backup.every", asLifetime},
	"--backup-keep":               {"backup.reach", asLifetime},
	"--backup-keep-daily":         {key: "backup.keepDaily"},
	"--backup-keep-monthly":       {key: "backup.keepMonthly"},
	"--backup-credentials":        {"backup.credentials", asCopy},
	"--backup-ca":                 {"backup.ca", asCopy},
	"Timer/OnCalendar":            {key: "backup.schedule"},
	"--data-dir":                  {key: "server.dataDir"},
	"--compress-raft-log":         {key: "compressLog"},
	"--" + serverflag.LimitGrowth: {key: "limitGrowth"},
	"--" + serverflag.QuotaFlag:   {"quota", asSize},
}

func asLifetime(value string) string {
	if d, err := time.ParseDuration(value); err == nil {
		return inventory.Lifetime(d).String()
	}
	return value
}

// asCopy marks a path on the host, because the inventory has the path on the workstation.
func asCopy(path string) string { return "a copy in " + path }

// asSize never rounds, so that two sizes that differ are printed differently.
func asSize(value string) string {
	bytes, _ := strconv.ParseInt(value, 10, 64) // 0 for what is no number
	for _, unit := range []struct {
		name string
		size int64
	}{{"GiB", 1 << 30}, {"GB", 1e9}, {"MiB", 1 << 20}, {"MB", 1e6}} {
		if bytes > 0 && bytes%unit.size == 0 {
			return fmt.Sprint(bytes/unit.size, unit.name)
		}
	}
	return value
}

// settingDetail matches "--flag: VALUE", "--flag: OLD -> NEW", and the same for a setting of a unit.
var settingDetail = regexp.MustCompile(`^(--[\w-]+|[A-Z]\w+/\w+): (.*)$`)

// inInventoryTerms returns a detail under the key of the inventory and in its units, without what stays the same.
// The detail itself is part of the fingerprint and of the JSON form, so only its display changes.
func inInventoryTerms(detail string) string {
	match := settingDetail.FindStringSubmatch(detail)
	if match == nil {
		return detail
	}
	name, values := match[1], strings.Split(match[2], " -> ")
	flag, isFlag := strings.CutPrefix(name, "--")
	switch known, isKnown := inventoryKeys[name]; {
	case isKnown:
		name = known.key
		for i, value := range values {
			if known.value != nil && value != notSet {
				values[i] = known.value(value)
			}
		}
	case isFlag && inventory.FieldOfFlag(flag) == "":
		name = "server.flags." + flag
	case !isFlag && len(values) == 2:
		return name + ": " + listChange(values[0], values[1])
	}
	return name + ": " + strings.Join(values, " -> ")
}

// listChange describes a setting that a unit may repeat, such as Environment.
func listChange(from, to string) string {
	before, after := strings.Split(from, ", "), strings.Split(to, ", ")
	without := func(list, others []string) []string {
		return slices.DeleteFunc(slices.Clone(list), func(item string) bool { return slices.Contains(others, item) })
	}
	removed, added := without(before, after), without(after, before)
	switch {
	case len(removed)+len(added) == 0: // only the order differs
		return from + " -> " + to
	case len(removed) == 0:
		return "adds " + strings.Join(added, ", ")
	case len(added) == 0:
		return "removes " + strings.Join(removed, ", ")
	}
	return strings.Join(removed, ", ") + " -> " + strings.Join(added, ", ")
}
