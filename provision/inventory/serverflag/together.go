package serverflag

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xhit/go-str2duration/v2"
	"go.etcd.io/etcd/client/pkg/v3/tlsutil"
	"golang.org/x/crypto/bcrypt"
	"gopkg.in/natefinch/lumberjack.v2"
)

// Limits of musterd.
const (
	minHeartbeat       = 10     // milliseconds
	maxElectionTimeout = 50_000 // milliseconds
	minRetention       = 10 * time.Millisecond
	maxRetention       = 100 * 365 * 24 * time.Hour
)

// Contradictions returns the reasons for musterd to refuse flags that are valid one by
// one. Flags that are missing have their defaults.
func Contradictions(flags map[string]string) []Problem {
	c := &checker{flags: flags}
	c.timeouts()
	c.ranges()
	c.retention()
	c.tls()
	c.logging()
	c.token()
	c.httpURLs()
	return c.problems
}

type checker struct {
	flags    map[string]string
	problems []Problem
}

// problem records a problem at the first of the flags that is given.
func (c *checker) problem(text, hint string, flags ...string) {
	flag := flags[0]
	for _, name := range flags {
		if _, given := c.flags[name]; given {
			flag = name
			break
		}
	}
	c.problems = append(c.problems, Problem{flag, text, hint})
}

// number returns a valid number, or the default.
func (c *checker) number(flag string, value int64) int64 {
	if n, err := strconv.ParseInt(c.flags[flag], 0, 64); err == nil {
		return n
	}
	return value
}

// span returns the duration of a flag or its old name.
func (c *checker) span(flag string, value time.Duration) (time.Duration, string) {
	for _, name := range []string{flag, "experimental-" + flag} {
		if d, err := str2duration.ParseDuration(c.flags[name]); err == nil {
			return d, name
		}
	}
	return value, flag
}

func (c *checker) timeouts() {
	heartbeat, election := c.number("heartbeat-interval", 100), c.number("election-timeout", 1000)
	if heartbeat < minHeartbeat {
		c.problem(fmt.Sprintf("%d ms is too short", heartbeat), fmt.Sprintf("write %d or more", minHeartbeat), "heartbeat-interval")
	}
	switch {
	case election > maxElectionTimeout:
		c.problem(fmt.Sprintf("%d ms is too long", election), fmt.Sprintf("write %d or less", maxElectionTimeout), "election-timeout")
	case election < 5*heartbeat:
		c.problem(fmt.Sprintf("an election timeout of %d ms is less than five heartbeat intervals of %d ms", election, heartbeat),
			fmt.Sprintf("write election-timeout: %d or more", 5*heartbeat), "election-timeout", "heartbeat-interval")
	}
}

func (c *checker) ranges() {
	if cost := c.number("bcrypt-cost", int64(bcrypt.DefaultCost)); cost < int64(bcrypt.MinCost) || cost > int64(bcrypt.MaxCost) {
		c.problem(fmt.Sprintf("%d is not a valid cost", cost), fmt.Sprintf("write a number from %d to %d", bcrypt.MinCost, bcrypt.MaxCost), "bcrypt-cost")
	}
	if d, flag := c.span("corrupt-check-time", 0); d < 0 {
		c.problem("the duration is negative", "write a duration such as 1h, or 0s to disable the check", flag)
	}
	if d, flag := c.span("compact-hash-check-time", time.Minute); d <= 0 {
		c.problem("the duration is not positive", "write a duration such as 1m", flag)
	}
}

func (c *checker) retention() {
	const flag = "auto-compaction-retention"
	given, ok := c.flags[flag]
	if !ok {
		return
	}
	number, err := strconv.ParseInt(given, 10, 64)
	unit := int64(time.Hour)
	if err != nil || number < 0 {
		d, err := str2duration.ParseDuration(given)
		if err != nil || d < 0 {
			c.problem(fmt.Sprintf("%q is not a retention", given), "write a whole number, or a duration such as 30m", flag)
			return
		}
		number, unit = int64(d), 1
	}
	if c.flags["auto-compaction-mode"] == "revision" {
		return
	}
	if d := time.Duration(number * unit); number > int64(maxRetention)/unit || d > 0 && d < minRetention {
		c.problem(fmt.Sprintf("%q is out of range", given), fmt.Sprintf("write a duration from %v to %v", minRetention, maxRetention), flag)
	}
}

func (c *checker) tls() {
	lowest, highest := cmp.Or(c.flags["tls-min-version"], "TLS1.2"), cmp.Or(c.flags["tls-max-version"], "TLS1.3")
	if lowest > highest {
		c.problem(fmt.Sprintf("the minimum version %s is newer than the maximum version %s", lowest, highest), "write the same version for both, or remove one", "tls-min-version", "tls-max-version")
	}
	if suites := c.flags["cipher-suites"]; suites != "" {
		_, err := tlsutil.GetCipherSuites(strings.Split(suites, ","))
		switch {
		case err != nil:
			c.problem(fmt.Sprintf("%q has an unknown cipher suite", suites), "write names such as TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, separated by commas", "cipher-suites")
		case lowest == "TLS1.3":
			c.problem("TLS 1.3 has no selectable cipher suites", "remove it, or write tls-min-version: TLS1.2", "cipher-suites")
		}
	}
	if c.flags["peer-cert-allowed-cn"] != "" && c.flags["peer-cert-allowed-hostname"] != "" {
		c.problem("peer-cert-allowed-cn and peer-cert-allowed-hostname exclude each other", "remove one of the two", "peer-cert-allowed-cn")
	}
}

func (c *checker) logging() {
	const journal = "systemd/journal"
	outputs := strings.Split(cmp.Or(c.flags["log-outputs"], c.flags["log-output"], "default"), ",")
	slices.Sort(outputs)
	outputs = slices.Compact(outputs)
	files := slices.DeleteFunc(slices.Clone(outputs), func(o string) bool { return o == "default" || o == "stderr" || o == "stdout" })
	switch {
	case len(outputs) > 1 && slices.Contains(outputs, "default"):
		c.problem("default cannot be combined with other outputs", "write stderr instead", "log-outputs", "log-output")
		return
	case len(outputs) > 1 && slices.Contains(files, journal):
		c.problem(journal+" cannot be combined with other outputs", "remove the others", "log-outputs", "log-output")
		return
	}
	if on, err := strconv.ParseBool(c.flags["enable-log-rotation"]); err != nil || !on {
		return
	}
	if len(files) != 1 || files[0] == journal {
		c.problem("rotation needs exactly one log file", "write log-outputs: /path/of/the/file, or remove the flag", "enable-log-rotation")
		return
	}
	if config, given := c.flags["log-rotation-config-json"]; given && json.Unmarshal([]byte(config), &lumberjack.Logger{}) != nil {
		c.problem("is not a valid rotation configuration", `write JSON such as {"maxsize": 100, "maxbackups": 3}`, "log-rotation-config-json")
	}
}

func (c *checker) token() {
	const flag = "auth-token"
	spec, given := c.flags[flag]
	if !given {
		return
	}
	kind, options, _ := strings.Cut(spec, ",")
	if kind != "simple" && kind != "jwt" {
		c.problem(fmt.Sprintf("%q is not a type of token", kind), "write simple, or jwt with its options", flag)
		return
	}
	seen := map[string]bool{}
	for option := range strings.SplitSeq(options, ",") {
		name, value, ok := strings.Cut(option, "=")
		if options != "" && (!ok || strings.Contains(value, "=") || seen[name]) {
			c.problem(fmt.Sprintf("%q is not a list of options", options), "write each option once, as name=value", flag)
			return
		}
		seen[name] = true
	}
}

// httpURLs refuses what musterd accepts: URLs where everyone can read and write all keys.
func (c *checker) httpURLs() {
	const flag = "listen-client-http-urls"
	for raw := range strings.SplitSeq(c.flags[flag], ",") {
		if raw = strings.TrimSpace(raw); strings.HasPrefix(strings.ToLower(raw), "http:") {
			c.problem(fmt.Sprintf("%q serves all keys without a certificate and without encryption", raw), "write an https:// URL, or remove the flag", flag)
		}
	}
}
