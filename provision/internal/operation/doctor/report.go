package doctor

import (
	"time"

	"muster/provision/internal/diagnosis"
	"muster/provision/onhost/probe"
)

// Report is the result of Examine. Findings begin with those of status.
type Report struct {
	Findings, Warnings diagnosis.Findings
	Hosts              []HostCheck
	Pairs              []PairCheck
	Timeouts           Timeouts
	Aside              []Aside
	Events             []Event
}

// Aside is data that replace, restore or recover has moved aside. muster never deletes it.
type Aside struct {
	Host  string `json:"host"`
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"`
	// Delete is the command that deletes it.
	Delete string `json:"delete"`
}

// HostCheck is what was measured on one host.
type HostCheck struct {
	Name    string `json:"name"`
	Reached bool   `json:"reached"`
	Machine string `json:"machine,omitempty"` // uname -m
	Systemd int    `json:"systemd,omitempty"` // version
	// SSH names the client that has logged in to the host and to its bastions.
	SSH string `json:"ssh,omitempty"`
	// ClockOffset is the host's clock minus the workstation's.
	ClockOffset time.Duration `json:"clockOffsetNanoseconds"`
	// Free is on the disk of the data directory, in bytes.
	Free int64 `json:"free"`
	// FreeUnknown reports that the host has answered, but has not said how much is free.
	FreeUnknown bool `json:"freeUnknown,omitzero"`
	// Sync is what flushing a small write to that disk takes.
	Sync probe.Sync `json:"sync"`
}

// PairCheck is how one host reaches a port of another one's member.
type PairCheck struct {
	From    string     `json:"from"`
	To      string     `json:"to"`
	Port    string     `json:"port"` // "peer" or "client"
	Address string     `json:"address"`
	Trip    probe.Trip `json:"trip"`
}

// Timeouts are etcd's, in milliseconds.
type Timeouts struct {
	Heartbeat         int `json:"heartbeat"` // in force, as the inventory has it
	Election          int `json:"election"`
	ProposedHeartbeat int `json:"proposedHeartbeat"`
	ProposedElection  int `json:"proposedElection"`
	// RoundTrip is the slowest one between two hosts, Sync the slowest flush at
	// the 99th percentile; they are 0 when nothing was measured. Both leave out a
	// host that is much slower than the others, and has a finding for that.
	RoundTrip time.Duration `json:"roundTripNanoseconds"`
	Sync      time.Duration `json:"syncNanoseconds"`
}
