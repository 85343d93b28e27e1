package inventory

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"muster/provision/inventory/serverflag"
)

const (
	quotaFlag = serverflag.QuotaFlag
	// minQuota catches a number without its unit.
	minQuota = 1 << 20
)

func parseQuota(text string) (bytes uint64, valid bool) {
	bytes, err := humanize.ParseBytes(text)
	// ParseBytes ignores commas, and would read 1,5GiB as 15 GiB.
	return bytes, err == nil && !strings.Contains(text, ",") && bytes >= minQuota && bytes <= math.MaxInt64
}

// fillQuota passes the quota of the cluster to a server that has none in its flags.
func (s *Server) fillQuota(quota string) {
	if bytes, valid := parseQuota(quota); valid {
		s.fillFlag(quotaFlag, strconv.FormatUint(bytes, 10))
	}
}

// fillSwitch turns a flag of musterd on. Another program would not start with an unknown flag.
func (s *Server) fillSwitch(name string, on bool) {
	if on && s.Binary == "" {
		s.fillFlag(name, "true")
	}
}

func (s *Server) fillFlag(name, value string) {
	if s.Flags == nil {
		s.Flags = map[string]string{}
	}
	if _, own := s.Flags[name]; !own {
		s.Flags[name] = value
	}
}

func (d *document) checkQuota(c *Cluster) {
	bytes, valid := parseQuota(c.Quota)
	switch flag, set := c.Server.Flags[quotaFlag]; {
	case !d.given("quota"):
	case !valid:
		d.problem("quota", fmt.Sprintf("%q is not a size of at least 1 MiB", printable(c.Quota)), "write a number and a unit, such as 8GiB or 1.5GiB")
	case set && flag != strconv.FormatUint(bytes, 10):
		d.warn("quota", "has no effect, because "+quotaFlag+" under server.flags takes precedence", "remove one of the two")
	}
}
