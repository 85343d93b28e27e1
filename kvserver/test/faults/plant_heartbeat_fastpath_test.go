//go:build plant_heartbeat_fastpath

package faults

func init() { plantTags = append(plantTags, "plant_heartbeat_fastpath") }
