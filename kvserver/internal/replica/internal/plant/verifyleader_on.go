//go:build plant_verifyleader

package plant

// VerifyLeader confirms reads with raft's VerifyLeader, which ignores terms.
const VerifyLeader = true
