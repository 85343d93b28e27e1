package etcdconfig

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	yaml "go.yaml.in/yaml/v2" // etcd's, for which "yes" is true

	"muster/provision/inventory/serverflag"
)

// tlsKey matches the settings that count only in a section for certificates.
var tlsKey = regexp.MustCompile(`^(peer-)?((client-)?(cert|key)-file|client-cert-auth|trusted-ca-file|auto-tls)$`)

// OfFile reads a configuration file. It also returns the keys that etcd ignores at their place.
func OfFile(text []byte) (flags Flags, ignored []string, err error) {
	var file map[string]any
	if err := yaml.Unmarshal(text, &file); err != nil {
		return nil, nil, err
	}
	flags = Flags{}
	for key, value := range file {
		section, isSection := value.(map[any]any)
		switch {
		case isSection:
			for inner, value := range section {
				if name := flagInSection(key, fmt.Sprint(inner)); name != "" {
					flags.set(name, flagValue(name, value))
				} else {
					ignored = append(ignored, fmt.Sprint(key, ".", inner))
				}
			}
		case tlsKey.MatchString(key):
			ignored = append(ignored, key)
		default:
			flags.set(key, flagValue(key, value))
		}
	}
	slices.Sort(ignored)
	return flags, ignored, nil
}

func flagInSection(section, key string) string {
	side, isTLS := strings.CutSuffix(section, "-transport-security")
	switch {
	case section == "socket-options":
		return "socket-" + key
	case !isTLS || strings.HasPrefix(key, "peer-"):
		return ""
	case strings.HasPrefix(key, "allowed-"):
		return side + "-cert-" + key
	case side == "peer" || key == "crl-file":
		return side + "-" + key
	}
	return key
}

func flagValue(name string, value any) string {
	text := fmt.Sprint(value)
	switch value := value.(type) {
	case nil:
		return ""
	case float64:
		text = strconv.FormatFloat(value, 'f', -1, 64)
	case []any:
		var items []string
		for _, item := range value {
			items = append(items, fmt.Sprint(item))
		}
		return strings.Join(items, ",")
	}
	// The file has durations in nanoseconds.
	if _, bad := serverflag.Check(name, text); bad {
		if _, bad := serverflag.Check(name, text+"ns"); !bad {
			return text + "ns"
		}
	}
	return text
}
