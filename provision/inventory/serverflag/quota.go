package serverflag

import (
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

// QuotaFlag sets the quota in bytes.
const QuotaFlag = "quota-backend-bytes"

// defaultQuota is that of etcd and musterd. etcd tells its quota since version 3.6.
const defaultQuota = 2 << 30

// Compaction is the flag that says how much history a member keeps.
const Compaction = "auto-compaction-retention"

// LimitGrowth is the flag of musterd that the inventory key limitGrowth sets.
const LimitGrowth = "limit-growth"

// Quota returns the quota in bytes of a server with these flags; it is negative if there is none.
func Quota(flags map[string]string) int64 {
	if bytes, _ := strconv.ParseInt(flags[QuotaFlag], 0, 64); bytes != 0 {
		return bytes
	}
	return defaultQuota
}

// QuotaText writes a power of two as the inventory's key quota takes it.
func QuotaText(bytes int64) string {
	return strings.NewReplacer(".0", "", " ", "").Replace(humanize.IBytes(uint64(bytes)))
}
