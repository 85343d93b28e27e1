//go:build plant_watch_gap

package relay

const plantWatchGap = true
