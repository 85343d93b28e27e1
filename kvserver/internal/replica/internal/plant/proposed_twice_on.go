//go:build plant_proposed_twice

package plant

// ProposedTwice takes a request for lost as soon as its outcome is unknown.
const ProposedTwice = true
