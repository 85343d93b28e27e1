package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/remote"
)

const (
	// stopGrace is for the requests in flight. A kube-apiserver would wait a minute for its watches,
	// and accepts no connection in that time.
	stopGrace = 10 * time.Second
	// longBackOff shows that the kubelet delays a start after earlier crashes, by up to five minutes.
	longBackOff = 30 * time.Second
)

// stopScript ends the process $1 of the static pod $2, by force after $3 seconds.
const stopScript = `runs() { [ -e "/proc/$1/exe" ] && [ "$(process_starter "$1")" = "pod $2" ]; }
runs "$@" || exit 0
kill "$1"
left=$3
while runs "$@" && [ "$left" -gt 0 ]; do
	left=$((left - 1))
	sleep 1
done
! runs "$@" || kill -9 "$1" || true`

func (c component) stopArguments() []string {
	forBalancers, _ := time.ParseDuration(c.Flag("shutdown-delay-duration"))
	return []string{c.PID, c.PodUID, strconv.Itoa(int((forBalancers + stopGrace).Seconds()))}
}

// restart returns when a new process of the component is ready.
func (p Plane) restart(ctx context.Context, c component) error {
	if c.PID == "" {
		return p.await(ctx, c, "")
	}
	command := remote.Command{Label: "restart the " + c.Name, Script: `systemctl restart --no-block "$1"`, Args: []string{c.Unit}}
	if c.Pod { // the kubelet starts it again
		command.Functions, command.Script, command.Args = hostdata.StarterFunctions, stopScript, c.stopArguments()
	}
	if c.Stale() || c.renewed { // the start of a process is known only to the second
		command.Script = "sleep 1\n" + command.Script
	}
	if err := c.host.ChangeByScript(ctx, "restarted the "+c.Name, command); err != nil {
		return err
	}
	return p.await(ctx, c, c.PID)
}

var errNoProcess = errors.New("it does not run")

// await waits until another process of the component than the ended one is ready.
func (p Plane) await(ctx context.Context, c component, ended string) error {
	begun := time.Now()
	lastRun, hurried := begun, false
	for {
		err := p.ask(ctx, c, ended)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, collector.ErrPrivate) && !c.open:
			c.host.Note(fmt.Sprintf("the %s runs, but %v", c.Name, err))
			return nil
		case time.Since(begun) > p.Patience || errors.Is(err, remote.ErrConnectionLost):
			return engine.Local(hint.Add(fmt.Errorf("%s is not ready after %v: %w", c, time.Since(begun).Round(time.Second), err), "read its log there: "+c.log()))
		case !errors.Is(err, errNoProcess):
			lastRun = time.Now()
		case c.Pod && !hurried && time.Since(lastRun) > longBackOff:
			hurried = true
			command := remote.Command{Label: "restart the kubelet", Script: "systemctl restart kubelet"}
			if err := c.host.ChangeByScript(ctx, "restarted the kubelet, which delayed the start of the "+c.Name, command); err != nil {
				c.host.Warn(err.Error())
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

func (p Plane) ask(ctx context.Context, c component, ended string) error {
	machine, err := collector.ReadComponents(ctx, c.host.Remote)
	if err != nil {
		return err
	}
	for _, now := range machine.Processes {
		if now.PID != "" && now.PID != ended && now.Continues(c.Component) && now.HasFlags(c.flags) {
			return now.Ask(ctx, c.host.Remote)
		}
	}
	return errNoProcess
}

func (c component) log() string {
	if c.Pod {
		return "tail /var/log/pods/kube-system_" + c.Name + "-*/*/*.log"
	}
	return "journalctl -u " + cmp.Or(c.Unit, c.Name)
}

// brokenFirst orders kube-apiservers so that the last one that works is not restarted before the others work.
func brokenFirst(ctx context.Context, servers []component) []component {
	var broken, ready []component
	for _, c := range servers {
		if c.open = c.PID != "" && c.Ask(ctx, c.host.Remote) == nil; c.open {
			ready = append(ready, c)
		} else {
			broken = append(broken, c)
		}
	}
	return append(broken, ready...)
}
