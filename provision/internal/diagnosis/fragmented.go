package diagnosis

import (
	"cmp"
	"fmt"
)

// leastFragmentation is the free space in the file of an etcd that is worth the pause of its member.
const leastFragmentation = 100 << 20

// Fragmented returns the hosts whose etcd has more than half of its file free, and enough to be worth a pause. The leader is last.
func (e Evidence) Fragmented() []string {
	var followers, leader []string
	for _, h := range e.Hosts {
		db, _ := h.Database() // without an answer it is empty
		switch v, _ := h.view(); {
		case db.InUse == 0 || db.FileSize-db.InUse < leastFragmentation || 2*db.InUse >= db.FileSize:
		case v.Leader == v.MemberID:
			leader = append(leader, h.Name)
		default:
			followers = append(followers, h.Name)
		}
	}
	return append(followers, leader...)
}

// mayDefragment asks for more than a quorum: a member that does not answer may still be defragmenting for an earlier run.
// An etcd can exit when its defragmentation fails, so the member must be able to start again.
func mayDefragment(c *cluster, op Operation) error {
	for _, r := range c.failed {
		if c.named(r.Where).Name != "" {
			return refuse(EvidenceMissing, "it is not known whether the cluster tolerates a failure: "+r.String(), status.run())
		}
	}
	if !c.listed || len(c.voters)-1 < c.quorum() {
		return refuse(QuorumAtRisk, "the cluster tolerates no failure", "when it may pause, "+defrag.run())
	}
	for _, v := range c.voters {
		if !c.named(v.Name).Member.Is(Answer.Led) {
			return refuse(QuorumAtRisk, fmt.Sprintf("the member %s is not known to be healthy", cmp.Or(v.Name, v.PeerURL)), status.run())
		}
	}
	if len(c.alarmed("CORRUPT")) > 0 {
		return refuse(QuorumAtRisk, "the alarm CORRUPT is raised", status.run())
	}
	return cmp.Or(mayReboot(c, op.Names[0]), mayInterrupt(c, op))
}
