package collector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/internal/diagnosis"
)

const (
	// The hashes may take hashTimeout, and hashTimePerGiB more for a large database.
	hashTimeout, hashTimePerGiB = 2 * time.Minute, time.Minute
	// hashTries allows for compactions, which make hashes incomparable.
	hashTries = 4
)

// compareKeys has all serving members hash their keys at one revision.
func (c *reader) compareKeys(ctx context.Context, seen diagnosis.Evidence) {
	var clients []*clientv3.Client
	var hosts []int
	var gib int64
	readsAll := false
	var limit time.Duration
	outcasts := diagnosis.Outcasts(seen)
	for i, h := range c.hosts {
		read := &seen.Hosts[i]
		if isOwn := read.Answers() && !slices.Contains(outcasts, h.Name); c.o.Hashes && read.Serves() && isOwn && read.Member.OrZero().OwnRoute {
			client, done, err := through(h).client(h.Serving.ClientURL, c.client)
			if err != nil {
				c.Hosts[i].Hash = readingOf("", err)
				continue
			}
			defer func() { done(c.Hosts[i].Hash.Err()) }()
			limit = max(limit, h.Remote.Limit(callTimeout))
			clients, hosts = append(clients, client.Client), append(hosts, i)
			gib = max(gib, read.Member.OrZero().View.DBInUse>>30)
			readsAll = readsAll || !c.Hosts[i].Metrics.Is(hashesSums)
		}
	}
	if len(clients) < 2 {
		return
	}
	if gib > 0 && readsAll {
		c.o.Note(fmt.Sprintf("comparing the keys of the members, which reads more than %d GiB on each; muster status --quick omits that", gib))
	}
	ctx, cancel := within(ctx, hashTimeout+time.Duration(gib)*hashTimePerGiB)
	defer cancel()
	var hashes []uint32
	var errs []error
	for range hashTries {
		if hashes, errs = hashAll(ctx, clients, limit); errors.Join(errs...) == nil || ctx.Err() != nil {
			break
		}
	}
	for at, i := range hosts {
		switch to := &c.Hosts[i]; {
		case errs[at] != nil && ctx.Err() != nil:
			to.Hash = readingOf("", context.Cause(ctx))
		case errs[at] != nil:
			to.Hash = readingOf("", errs[at])
		case hashes != nil:
			to.Hash = readingOf(fmt.Sprintf("%08x", hashes[at]), nil)
		}
	}
}

var errMoved = errors.New("its revision or its compaction has changed during each try")

// hashAll returns comparable hashes, or none and the errors by member.
func hashAll(ctx context.Context, clients []*clientv3.Client, limit time.Duration) ([]uint32, []error) {
	errs := make([]error, len(clients))
	all := func(ask func(i int, client *clientv3.Client, endpoint string) error) bool {
		var asking sync.WaitGroup
		for i, client := range clients {
			asking.Go(func() { errs[i] = ask(i, client, client.Endpoints()[0]) })
		}
		asking.Wait()
		return errors.Join(errs...) == nil
	}
	revisions := make([]int64, len(clients))
	if !all(func(i int, client *clientv3.Client, endpoint string) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		status, err := client.Status(ctx, endpoint)
		if err == nil {
			revisions[i] = status.Header.Revision
		}
		return err
	}) {
		return nil, errs
	}
	revision := slices.Min(revisions)
	answers := make([]*clientv3.HashKVResponse, len(clients))
	if !all(func(i int, client *clientv3.Client, endpoint string) (err error) {
		answers[i], err = client.HashKV(ctx, endpoint, revision)
		if errors.Is(err, rpctypes.ErrCompacted) { // older etcds refuse the revision of the last compaction, even if it is the newest
			answers[i], err = client.HashKV(ctx, endpoint, 0)
			if err == nil && cmp.Or(answers[i].HashRevision, answers[i].Header.Revision) != revision {
				err = errMoved
			}
		}
		return err
	}) {
		return nil, errs
	}
	var hashes []uint32
	for i, answer := range answers {
		if answer.CompactRevision != answers[0].CompactRevision {
			errs[i] = errMoved
			return nil, errs
		}
		hashes = append(hashes, answer.Hash)
	}
	return hashes, errs
}
