//go:build plant_unconfirmed_reads

package faults

func init() { plantTags = append(plantTags, "plant_unconfirmed_reads") }
