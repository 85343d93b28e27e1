package collector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"muster/provision/remote"
)

// storePatience is how long a store may take to accept a connection.
const storePatience = 3 * time.Second

// Stores compares the lists of a kube-apiserver with the members.
type Stores struct {
	Lists []StoreList
	// Manifest is that of its static pod, if muster keeps the lists right. It is read only for outdated ones.
	Manifest *Manifest
	// Broken reports that it is not ready although it reaches a member that stays. A new list could not be tested.
	Broken bool

	machine string
	place   string // where a person changes the flags
}

// ReadStores reads the lists of a kube-apiserver that Read has returned.
func (o ControlPlane) ReadStores(ctx context.Context, host *remote.Host, machine string, p Component, members Succession) (Stores, error) {
	s := Stores{Lists: p.storeLists(), machine: machine, place: cmp.Or(p.Unit, "the arguments of the kube-apiserver")}
	chosen := false
	for i, l := range s.Lists {
		l.findMembers(members, machine)
		if names := l.has(StayingMember, LeavingMember); names || l.IsFor(o.Cluster) {
			o.findFormer(ctx, host, l, names)
			s.Lists[i].Want = l.wanted(members, machine)
		}
		chosen = chosen || s.Lists[i].Outdated() && l.isChosen()
	}
	if !p.Pod {
		return s, ctx.Err()
	}
	if s.place = "the manifest of the kube-apiserver"; !s.Outdated() {
		return s, ctx.Err()
	}
	manifest, err := manifestOf(ctx, host, p, s.Flags())
	if err != nil || manifest == nil {
		return s, err
	}
	if s.place = manifest.Path; !chosen {
		s.Manifest = manifest
		s.Broken = !p.Health(ctx, host).Present() && !slices.ContainsFunc(s.Lists, func(l StoreList) bool {
			return l.Outdated() && !slices.ContainsFunc(l.Have,
				func(store Store) bool { return store.Role == StayingMember && store.Try(ctx, host).Present() })
		})
	}
	return s, ctx.Err()
}

// findFormer marks the addresses of former members. Such an address accepts no connection, and either the ledger
// knows it, or it stands beside a member. One that does accept them may have become that of a load balancer, unless
// the certificate there lacks it. A timeout counts only for an address in the ledger.
func (o ControlPlane) findFormer(ctx context.Context, host *remote.Host, l StoreList, besideMember bool) {
	var asks []func()
	for i, s := range l.Have {
		if s.Role == OtherStore && (besideMember || o.remembers(s)) {
			asks = append(asks, func() {
				open := s.Try(ctx, host)
				knownAndUnusable := o.remembers(s) && (!open.Present() || s.Misnamed(ctx, host))
				if open.Absent() || knownAndUnusable {
					l.Have[i].Role = FormerMember
				}
			})
		}
	}
	together(asks...)
}

// remembers reports whether the ledger knows an address as that of a member.
func (o ControlPlane) remembers(s Store) bool {
	if o.IsCopy {
		return false
	}
	known := ReadLedger(o.Cluster).OrZero()
	return slices.Contains(known.ClientURLs(), "https://"+s.Address())
}

// namesFormer reports whether a kube-apiserver has a former member in a list for the cluster.
func (o ControlPlane) namesFormer(p Component) bool {
	return slices.ContainsFunc(p.storeLists(), func(l StoreList) bool { return l.IsFor(o.Cluster) && slices.ContainsFunc(l.Have, o.remembers) })
}

// Try connects from a machine to the address. After a timeout or a failure of SSH the result is unknown.
func (s Store) Try(ctx context.Context, from *remote.Host) Reading[bool] {
	conn, err := from.DialWithin(ctx, s.Address(), storePatience)
	if err == nil {
		release(conn)
	}
	return connectionOf(err)
}

func connectionOf(err error) Reading[bool] {
	var failed *ssh.OpenChannelError
	if errors.As(err, &failed) && failed.Reason == ssh.ConnectionFailed && !strings.Contains(failed.Message, "timed out") {
		err = absent("%s", failed.Message)
	}
	return readingOf(true, err)
}

// Misnamed reports whether the server at the address shows a certificate that lacks it, so that no client uses it. A
// member that is known by a name listens on all addresses: on its former one, and on its next one before the move.
func (s Store) Misnamed(ctx context.Context, from *remote.Host) bool {
	name, _, err := net.SplitHostPort(s.Address())
	if err != nil {
		return false
	}
	cert, err := CertificateAt(ctx, from, s.Address())
	return err == nil && cert.VerifyHostname(name) != nil
}

// Outdated reports whether one of the lists should be another one.
func (s Stores) Outdated() bool { return slices.ContainsFunc(s.Lists, StoreList.Outdated) }

// HasGoneMembers reports whether a list has an address at which the cluster has no member any more.
func (s Stores) HasGoneMembers() bool {
	return slices.ContainsFunc(s.Lists, func(l StoreList) bool { return l.has(LeavingMember, FormerMember) })
}

// Flags returns the new values of the flags that should change, by their names.
func (s Stores) Flags() map[string]string {
	have, want := storeFlags(s.Lists, StoreList.URLs), storeFlags(s.Lists, func(l StoreList) []string { return l.Want })
	maps.DeleteFunc(want, func(name, value string) bool { return have[name] == value })
	return want
}

// Details describes each change of a flag in one line.
func (s Stores) Details() (lines []string) {
	have, want := storeFlags(s.Lists, StoreList.URLs), s.Flags()
	for _, name := range slices.Sorted(maps.Keys(want)) {
		lines = append(lines, fmt.Sprintf("--%s: %s -> %s", name, have[name], want[name]))
	}
	return lines
}

// Instruction tells a person how to change the flags.
func (s Stores) Instruction() string {
	var words []string
	want := s.Flags()
	for _, name := range slices.Sorted(maps.Keys(want)) {
		words = append(words, "--"+name+"="+want[name])
	}
	return fmt.Sprintf("in %s on %s, set %s and restart it", s.place, s.machine, strings.Join(words, " "))
}

// WithMembers returns the stores with only the members in the list at an index.
func (s Stores) WithMembers(list int, members Succession) Stores {
	s.Lists = slices.Clone(s.Lists)
	s.Lists[list].Want = nil
	for _, h := range members.Staying {
		s.Lists[list].Want = append(s.Lists[list].Want, h.ClientURL())
	}
	return s
}

// HasFlags reports whether the process was started with these values, by the name of the flag.
func (p Component) HasFlags(flags map[string]string) bool {
	for name, value := range flags {
		if strings.Join(p.values(name), ",") != value {
			return false
		}
	}
	return true
}
