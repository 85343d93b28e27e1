package install

import (
	"context"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"sync"

	"muster/provision/internal/engine"
	"muster/provision/remote"
)

// accountIDs are the users or the groups of one host: the name for each ID.
type accountIDs map[int]string

// ids are those of the user and the group of a member. Zero leaves the choice to the host.
type ids struct{ user, group int }

// idChoice gives the new accounts of a run the same IDs, which a directory that the hosts share needs.
type idChoice struct {
	run *engine.Run

	once          sync.Once
	users, groups []accountIDs
	err           error
}

// choose reads the hosts at its first call, before any of them creates its account.
func (c *idChoice) choose(ctx context.Context, h *engine.Host) (ids, error) {
	c.once.Do(func() {
		c.users, c.groups = make([]accountIDs, len(c.run.Hosts)), make([]accountIDs, len(c.run.Hosts))
		var all sync.WaitGroup
		for i, other := range c.run.Hosts {
			all.Go(func() { c.users[i], c.groups[i] = readAccounts(ctx, other) })
		}
		all.Wait()
		c.err = ctx.Err()
	})
	a := h.Want.Account
	free := freeID(a.User, slices.Concat(c.users, c.groups))
	return ids{user: sharedID(a.User, c.users, free), group: sharedID(a.Group, c.groups, free)}, c.err
}

// readAccounts returns nothing for a host that cannot be read. Its own steps report that.
func readAccounts(ctx context.Context, h *engine.Host) (users, groups accountIDs) {
	if h.Remote == nil {
		return nil, nil
	}
	result, _ := h.Remote.Run(ctx, remote.Command{
		Label: "list the accounts", Script: "cut -d: -f1,3 /etc/passwd; echo; cut -d: -f1,3 /etc/group", AsLogin: true,
	})
	passwd, group, _ := strings.Cut(result.Stdout, "\n\n")
	return parseAccounts(strings.Fields(passwd)), parseAccounts(strings.Fields(group))
}

func parseAccounts(entries []string) accountIDs {
	accounts := accountIDs{}
	for _, entry := range entries {
		name, text, _ := strings.Cut(entry, ":")
		if id, err := strconv.Atoi(text); err == nil {
			accounts[id] = name
		}
	}
	return accounts
}

// sharedID returns the ID that the account has on the first host that has it, and otherwise the free one.
func sharedID(name string, hosts []accountIDs, free int) int {
	for _, accounts := range hosts {
		for id, owner := range accounts {
			if owner == name {
				return id
			}
		}
	}
	return free
}

// freeID returns the ID of a system account that no host uses, or 0. Distributions count from 100 up, or from 999 down,
// so one in between is likely to be free on later hosts, too. The name keeps clusters apart that are installed at once.
func freeID(name string, hosts []accountIDs) int {
	const lowest, count = 500, 400
	first := int(crc32.ChecksumIEEE([]byte(name)) % count)
	for i := range count {
		id := lowest + (first+i)%count
		if !slices.ContainsFunc(hosts, func(accounts accountIDs) bool { return accounts[id] != "" }) {
			return id
		}
	}
	return 0
}
