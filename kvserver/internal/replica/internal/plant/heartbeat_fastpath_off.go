//go:build !plant_heartbeat_fastpath

package plant

// HeartbeatFastPath handles heartbeats outside raft's main loop.
const HeartbeatFastPath = false
