// Package provision is what muster does to a cluster: Apply, GetStatus, Restore, Reset and the other
// commands. Each has a file, and each operation that changes hosts is one ordered list of steps.
//
// Programs use this package with inventory, plan, remote, snapshot, archive, engine, simulated and hint.
// The other importable packages below it are its implementation. They keep their released names.
//
// A command goes this way:
//
//	internal/observe    has the cluster read, and gives the result to the run
//	internal/evidence   reads hosts, members, backups and the workstation
//	internal/diagnosis  judges the evidence; kinds.go declares every finding
//	converge            compares desired with observed, and makes the plan
//	engine              takes the steps; steps.go declares them, and facts.go keeps the facts true
//
// docs/development/architecture.md has the whole map, and how to add a key, a finding or a step.
package provision
