package report

import "time"

// ExpiresSoon reports whether muster status and musterd warn of the end of a certificate: in its last
// 30 days, or in the last sixth of a short lifetime. A scheduled renewal has replaced it long before.
func ExpiresSoon(notBefore, notAfter, now time.Time) bool {
	return notAfter.Sub(now) < min(30*24*time.Hour, notAfter.Sub(notBefore)/6)
}
