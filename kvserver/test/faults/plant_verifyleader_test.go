//go:build plant_verifyleader

package faults

func init() { plantTags = append(plantTags, "plant_verifyleader") }
