//go:build plant_early_ack

package plant

// EarlyAck counts log entries as written before they are synced.
const EarlyAck = true
