package mvcc

import (
	"context"

	"muster/kvserver/internal/base/budget"
)

// Meter is told about the memory of the keys that a range collects.
type Meter interface {
	// Collect is called before each key is added to the response. An error ends the range.
	Collect(bytes int) error
}

// MeterKey is the key of the Meter in the context of a range.
type MeterKey struct{}

type unmetered struct{}

func (unmetered) Collect(int) error { return nil }

func meterOf(ctx context.Context) Meter {
	if meter, ok := ctx.Value(MeterKey{}).(Meter); ok {
		return meter
	}
	return unmetered{}
}

func decodedSize(r Record) int { return budget.KeyMemory(len(r.Key), len(r.Value)) }
