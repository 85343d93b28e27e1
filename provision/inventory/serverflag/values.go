package serverflag

import (
	"slices"
	"strconv"
	"strings"

	"github.com/xhit/go-str2duration/v2"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/pkg/v3/featuregate"
	"go.etcd.io/etcd/server/v3/features"
	"go.uber.org/zap"
)

// The types of flags. Each function returns which value to write instead, or "" for a
// valid value.

func anything(string) string { return "" }

func boolean(value string) string {
	if _, err := strconv.ParseBool(value); err != nil {
		return "write true or false"
	}
	return ""
}

// whole accepts whole numbers of that many bits that are not negative.
func whole(bits int) func(string) string {
	return func(value string) string {
		if n, err := strconv.ParseUint(value, 0, 64); err != nil || n>>(bits-1)>>1 != 0 {
			return "write a whole number from 0 to " + strconv.FormatUint(1<<(bits-1)-1+1<<(bits-1), 10)
		}
		return ""
	}
}

func byteCount(value string) string {
	if _, err := strconv.ParseInt(value, 0, 64); err != nil {
		return "write a whole number of bytes, such as 1073741824 for 1 GiB"
	}
	return ""
}

// count accepts a duration without its unit.
func count(unit string) func(string) string {
	return func(value string) string {
		if _, err := strconv.ParseUint(value, 0, 31); err != nil {
			return "write a whole number of " + unit
		}
		return ""
	}
}

func duration(value string) string {
	if _, err := str2duration.ParseDuration(value); err != nil {
		return "write a duration with a unit, such as 300ms, 5s or 10m"
	}
	return ""
}

func urls(value string) string {
	if value == "" {
		return ""
	}
	if _, err := types.NewURLs(strings.Split(value, ",")); err != nil {
		return "write URLs with a port, such as https://10.0.0.10:2379, separated by commas"
	}
	return ""
}

func gates(value string) string {
	gate := featuregate.New("musterd", zap.NewNop())
	if err := gate.Add(features.DefaultEtcdServerFeatureGates); err != nil {
		return err.Error()
	}
	if err := gate.Set(value); err != nil {
		return "write feature gates of etcd, such as InitialCorruptCheck=true"
	}
	if gate.Enabled(features.LeaseCheckpointPersist) && !gate.Enabled(features.LeaseCheckpoint) {
		return "also write LeaseCheckpoint=true"
	}
	return ""
}

func oneOf(values ...string) func(string) string {
	return func(value string) string {
		if slices.Contains(values, value) {
			return ""
		}
		named := strings.Fields(strings.Join(values, " "))
		last := len(named) - 1
		if last == 0 {
			return "write " + named[0]
		}
		return "write " + strings.Join(named[:last], ", ") + " or " + named[last]
	}
}

// only is the type of a flag that exists for its default.
func only(value, reason string) func(string) string {
	return func(given string) string {
		if given == value {
			return ""
		}
		return "remove the flag: " + reason
	}
}
