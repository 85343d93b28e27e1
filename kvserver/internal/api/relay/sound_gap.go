//go:build !plant_watch_gap

package relay

// plantWatchGap leaves out the first revision that a watcher reads from another member, to show that the chaos tests find it.
const plantWatchGap = false
