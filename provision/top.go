package provision

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"muster/pki"
	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/etcd/keyusage"
	"muster/provision/internal/operation/adoption"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/inventory"
	"muster/provision/inventory/serverflag"
)

type (
	// Usage says what fills a store. Its JSON form is stable.
	Usage = keyusage.Report
	// UsageGroup is a resource, a namespace or a prefix in a Usage.
	UsageGroup = keyusage.Group
	// UsageOptions say what a Usage counts.
	UsageOptions = keyusage.Options
	// UsageBackup is a snapshot to count.
	UsageBackup = keyusage.Backup
	// UsageEndpoint is a member that the workstation reaches without an inventory.
	UsageEndpoint = keyusage.Member
)

// TopOptions say how a running cluster is observed.
type TopOptions struct {
	UsageOptions
	// Window is the shortest time for which writes are counted.
	Window time.Duration
	// Emit receives each report. Without Retry there is one.
	Emit func(*Usage) error
	// Retry, unless nil, has reports made until the context ends. It receives the errors after the first report.
	Retry func(error)
}

// TopOfBackup counts what fills a snapshot.
func TopOfBackup(ctx context.Context, backup UsageBackup, o UsageOptions) (*Usage, error) {
	return keyusage.OfBackup(ctx, backup, o)
}

// TopOfEndpoints counts what fills the store of any running cluster with etcd's API.
func TopOfEndpoints(ctx context.Context, endpoints []UsageEndpoint, how TopOptions) error {
	return how.run(ctx, "check --endpoints, --cacert, --cert and --key: they are those of etcdctl", func() ([]keyusage.Member, error) { return endpoints, nil })
}

// Top counts what fills the store of a running cluster. It changes nothing, and one member is
// enough. If the workstation has no certificates of the cluster, it looks on the hosts for an etcd
// that another tool has installed.
func Top(ctx context.Context, cluster *inventory.Cluster, o Options, how TopOptions) error {
	ca, client, unmanaged := Certificates(cluster, o).OpenClient()
	if errors.Is(unmanaged, fs.ErrNotExist) {
		if err := TopOfEtcd(ctx, cluster, o, how); !errors.Is(err, oldetcd.ErrNothing) {
			return err
		}
	}
	if unmanaged != nil {
		return unmanaged
	}
	config, err := etcdclient.TLS(ca, client)
	if err != nil {
		return err
	}
	return topOfHosts(ctx, cluster, o, how, func(h *engine.Host) (keyusage.Member, error) {
		var flags map[string]string
		for _, entry := range cluster.Hosts {
			if entry.Name == h.Name {
				flags = entry.Server.Flags
			}
		}
		return keyusage.Member{URL: h.Serving.ClientURL, TLS: config, Musterd: cluster.Server.Binary == "", Quota: serverflag.Quota(flags)}, nil
	})
}

// TopOfEtcd is Top for an etcd that muster did not install. Of the cluster it
// uses only how the hosts are reached. The client certificate is read from a host, and stays in memory.
func TopOfEtcd(ctx context.Context, hosts *inventory.Cluster, o Options, how TopOptions) error {
	return topOfHosts(ctx, hosts, o, how, func(h *engine.Host) (keyusage.Member, error) {
		old, err := adoption.FindOld(ctx, h)
		if err != nil {
			return keyusage.Member{}, hint.Add(err, "reach the etcd from this machine with --endpoints, or log in as a user who may become root")
		}
		config, err := old.ClientTLS()
		if err != nil {
			return keyusage.Member{}, hint.Add(err, "pass a certificate with --endpoints, --cert and --key")
		}
		return keyusage.Member{URL: old.ClientURL(), TLS: config, Quota: serverflag.Quota(old.Flags)}, nil
	})
}

func topOfHosts(ctx context.Context, cluster *inventory.Cluster, o Options, how TopOptions, describe func(*engine.Host) (keyusage.Member, error)) error {
	o = o.withDefaults()
	s, err := beginWithoutKeys("top", cluster, o)
	if err != nil {
		return err
	}
	defer finish(s, o)
	unreachable := reach(ctx, s.Run)
	if err := someReached(s.Run, unreachable); err != nil {
		return withJournals(ctx, s.Run, err)
	}
	redials, known := make([]redial, len(s.Hosts)), map[string]keyusage.Member{}
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for i := range redials {
			redials[i].end()
		}
	}()
	return how.run(ctx, "run muster status to see the state of each member; muster top FILE reads a snapshot instead", func() (members []keyusage.Member, failed error) {
		for i, h := range s.Hosts {
			if how.Retry != nil {
				redials[i].keep(ctx, h, &unreachable[i])
			}
			m, described := known[h.Name]
			err := unreachable[i]
			if err == nil && !described {
				m, err = describe(h)
			}
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s: %w", h.Name, err))
				continue
			}
			m.Name, m.Dial = h.Name, connpool.Through(h.Remote).DialContext
			known[h.Name], members = m, append(members, m)
		}
		if len(members) > 0 {
			return members, nil
		}
		return nil, failed
	})
}

// run makes the reports. fix is the hint for errors that have no better one.
func (how TopOptions) run(ctx context.Context, fix string, members func() ([]keyusage.Member, error)) error {
	observer := keyusage.Observer{Options: how.UsageOptions, Window: how.Window}
	for first := true; first || how.Retry != nil; first = false {
		var report *Usage
		reached, err := members()
		if err == nil {
			report, err = observer.Observe(ctx, reached)
		}
		switch {
		case ctx.Err() != nil && how.Retry != nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil:
			if err := how.Emit(report); err != nil {
				return err
			}
		case first:
			return explainTop(err, fix)
		default:
			how.Retry(explainTop(err, fix))
			select {
			case <-time.After(how.Window):
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// oneLine is an error that had a line for each member.
type oneLine struct{ error }

func (e oneLine) Error() string { return strings.ReplaceAll(e.error.Error(), "\n", "; ") }
func (e oneLine) Unwrap() error { return e.error }

func explainTop(err error, fix string) error {
	switch refusal := err.Error(); { // the error of a stream is not wrapped
	case strings.Contains(refusal, rpctypes.ErrAuthFailed.Error()):
		fix = "correct the name or the password in --user"
	case strings.Contains(refusal, "permission denied") && hint.Of(err) == "", strings.Contains(refusal, "user name is empty"):
		fix = "authentication is enabled: grant the role root to the user of the certificate (that of muster is " + pki.HealthcheckUser + "), or pass --endpoints and --user"
	case hint.Of(err) != "":
		fix = hint.Of(err)
	}
	return hint.Add(oneLine{err}, fix)
}
