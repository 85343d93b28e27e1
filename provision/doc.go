// Package provision is what muster does to a cluster: Apply, GetStatus, Restore, Reset and the other
// commands. Each has a file, and each operation that changes hosts is one ordered list of steps.
//
// Programs use this package with inventory, plan, remote, snapshot, archive, simulated and hint.
// aliases.go names the types of the implementation that they meet.
//
// COMMAND.go and COMMAND_PART.go belong to one command. run.go and steps.go have what several share.
// docs/development/architecture.md has the whole map, and how to add a key, a finding or a step.
package provision
