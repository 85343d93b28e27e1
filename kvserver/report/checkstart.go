package report

// CheckStartFlag makes musterd try its start without changing anything. As the first argument it makes musterd print
// CheckStartBanner before any error, which tells such an error from that of a server without the flag.
const (
	CheckStartFlag   = "--check-start"
	CheckStartBanner = "checking the start of this member"
	// NotChecked is in an error that does not show whether the member would start.
	NotChecked = "cannot be checked"
)
