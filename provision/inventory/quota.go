package inventory

import (
	"fmt"
	"math"
	"strconv"

	"github.com/dustin/go-humanize"
)

const (
	quotaFlag = "quota-backend-bytes"
	// minQuota catches a number without its unit.
	minQuota = 1 << 20
)

func parseQuota(text string) (bytes uint64, valid bool) {
	bytes, err := humanize.ParseBytes(text)
	return bytes, err == nil && bytes >= minQuota && bytes <= math.MaxInt64
}

// fillQuota passes the quota of the cluster to a server that has none in its flags.
func (s *Server) fillQuota(quota string) {
	bytes, valid := parseQuota(quota)
	if _, own := s.Flags[quotaFlag]; own || !valid {
		return
	}
	if s.Flags == nil {
		s.Flags = map[string]string{}
	}
	s.Flags[quotaFlag] = strconv.FormatUint(bytes, 10)
}

func (d *document) checkQuota(quota string) {
	if _, valid := parseQuota(quota); d.given("quota") && !valid {
		d.problem("quota", fmt.Sprintf("%q is not a size of at least 1 MiB", printable(quota)), "write a number and a unit, such as 8GiB")
	}
}
