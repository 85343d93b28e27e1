package diagnosis

import (
	"slices"
	"time"
)

const (
	// RecentContact is the time within which a leader has heard a member that is in contact.
	RecentContact = time.Second
	// lostContact is the silence after which the leader has lost the member.
	lostContact = 5 * time.Second
)

// contact is what a serving leader knows of a member. It is zero if no leader has told.
type contact struct {
	// heard reports that the leader is in contact with the member. Otherwise silent says since when it is not.
	heard  bool
	silent time.Duration
	// lag is how far the member is behind the leader.
	lag time.Duration
}

func (e Evidence) contactWith(memberID string) (with contact) {
	for i := range e.Hosts {
		leader := &e.Hosts[i]
		condition, ok := leader.Condition.Get()
		if !ok || !leader.Serves() {
			continue
		}
		for _, peer := range condition.Peers {
			if peer.Member != memberID {
				continue
			}
			with.heard, with.lag = peer.SinceContact < RecentContact, peer.Behind
			if peer.SinceContact >= lostContact {
				with.silent = peer.SinceContact
			}
		}
	}
	return with
}

// memberID returns the ID of the member of a host from the most reliable source; empty if none has it.
func (e Evidence) memberID(h *Host) string {
	if id := h.AnsweredID(); id != "" {
		return id
	}
	for _, m := range e.MemberList() {
		if m.Name == h.Name && slices.Contains(m.PeerURLs, h.PeerURL) {
			return hexID(m.ID)
		}
	}
	if facts, ok := h.Facts.Get(); ok {
		return facts.MemberID
	}
	return ""
}

// RestsOnContacts reports whether a member counts as working only because the leader has heard it.
func (e Evidence) RestsOnContacts() bool {
	for i := range e.Hosts {
		if h := &e.Hosts[i]; h.Unanswered() && e.contactWith(e.memberID(h)).heard {
			return true
		}
	}
	return slices.ContainsFunc(e.Unlisted, func(m UnlistedMember) bool { return !m.Led.Present() && e.contactWith(m.ID).heard })
}

// unknown reports whether neither the member nor the leader shows if the member works.
func (h host) unknown() bool {
	notAsked := h.Unanswered() || h.IsUnreachable() && !h.Answers()
	return notAsked && !h.contact.heard && h.contact.silent == 0
}

// works reports whether the member is known to help with the quorum.
func (h host) works() bool {
	followsUnseen := h.Unanswered() && h.contact.heard && h.contact.lag < longLag
	return (h.Serves() || followsUnseen) && !h.diskHangs()
}
