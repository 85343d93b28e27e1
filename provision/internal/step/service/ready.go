package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/etcd/etcdbinary"
	"muster/provision/internal/host/actual"
	"muster/provision/remote"
)

const (
	// readyPath asks a member whether it serves requests. A learner counts as ready.
	readyPath = "/readyz?exclude=non_learner"
	// blockedPath is readyPath for a cluster in which muster blocks writes.
	blockedPath = readyPath + "&exclude=data_corruption"
	// Poll is the time between two questions to one member.
	Poll = 100 * time.Millisecond
	// unitPoll is the time between two reads of the state of a unit that is not ready.
	unitPoll = time.Second
	// crashLimit is the number of restarts after which a member is taken as failed.
	crashLimit = 3
	// catchUpLooks is how often the progress of a member is read within the timeout.
	catchUpLooks = 6
)

// Readiness says how to wait for members.
type Readiness struct {
	Timeout time.Duration
	// Blocked is set while muster blocks writes on all members.
	Blocked bool
	// Run, unless nil, has the members with which a member catches up.
	Run *engine.Run
}

// Await waits until the member is ready. A member that keeps crashing ends the wait at once.
func (r Readiness) Await(ctx context.Context, h *engine.Host) error {
	// The progress of any member counts: a large database takes minutes, and a member waits for its quorum.
	ctx, cancel := h.WhileProgressing(ctx, r.Timeout)
	defer cancel()
	if h.Facts.Unit.Restarts > 0 && !h.Unit().IsPod() { // it went on failing every 2 s until this run repaired its files
		countRestarts(ctx, h)
	}
	client := httpClient(h)
	tick := time.NewTicker(Poll)
	defer tick.Stop()
	nextLook, data := time.Now().Add(unitPoll), loading{host: h}
	indexRead, missed := time.Now(), catchUp{}
	for {
		err := r.ask(ctx, client, h)
		if err == nil {
			return nil
		}
		if errors.Is(err, remote.ErrConnectionLost) {
			return err
		}
		if time.Now().After(nextLook) {
			nextLook = time.Now().Add(unitPoll)
			if err := checkUnit(ctx, h); err != nil && ctx.Err() == nil {
				return err
			}
			data.read(Journal(ctx, h))
		}
		if r.Run != nil && time.Since(indexRead) > r.Timeout/catchUpLooks {
			missed.read(ctx, r.Run, h)
			indexRead = time.Now()
		}
		select {
		case <-h.Remote.Lost():
			return fmt.Errorf("%s: wait for the member: %w", h.Name, remote.ErrConnectionLost)
		case <-ctx.Done():
			if !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
				return fmt.Errorf("%s: wait for the member: %w", h.Name, ctx.Err())
			}
			return hint.Add(fmt.Errorf("%s: the member was not ready within %v (--timeout): %w", h.Name, r.Timeout, err), "see "+h.Unit().Journal()+" on the host")
		case <-tick.C:
		}
	}
}

// Within reports whether the member becomes ready before the context ends.
func (r Readiness) Within(ctx context.Context, h *engine.Host) bool {
	client := httpClient(h)
	tick := time.NewTicker(Poll)
	defer tick.Stop()
	for r.ask(ctx, client, h) != nil {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
	return true
}

// httpClient connects as seen from the host.
func httpClient(h *engine.Host) *http.Client {
	return &http.Client{
		Transport: connpool.Through(h.Remote).HTTP(),
		Timeout:   h.Remote.Limit(5 * time.Second),
	}
}

// ask asks a member once whether it is ready.
func (r Readiness) ask(ctx context.Context, client *http.Client, h *engine.Host) error {
	path, older := readyPath, etcdbinary.HealthPath
	if r.Blocked {
		path, older = blockedPath, older+"&exclude=CORRUPT"
	}
	_, err := get(ctx, client, h.Serving.MetricsURL+path)
	if errors.Is(err, errNoRoute) {
		_, err = get(ctx, client, h.Serving.MetricsURL+older)
	}
	return err
}

var errNoRoute = errors.New("404 Not Found")

func get(ctx context.Context, client *http.Client, url string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close() //nolint:errcheck // nothing is lost
	body, err := io.ReadAll(io.LimitReader(response.Body, 4<<20))
	if err != nil {
		return nil, err
	}
	if response.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("%s returned %w", request.URL.Path, errNoRoute)
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned %s: %.4096s", request.URL.Path, response.Status, strings.Join(strings.Fields(string(body)), " "))
	}
	return body, nil
}

// checkUnit returns an error when the unit has failed or keeps crashing.
func checkUnit(ctx context.Context, h *engine.Host) error {
	unit, err := State(ctx, h)
	if err != nil {
		return err
	}
	restarts := unit.Restarts - h.Facts.Unit.Restarts
	fix := "the member would end in the same way again: muster logs " + h.Name + " has its error, and muster status names the repair"
	switch {
	case unit.Active == "failed" || unit.Active == "inactive":
		return hint.Add(fmt.Errorf("%s: %s is %s%s", h.Name, h.Unit().Title(), unit.Active, result(h, unit)), fix)
	case restarts >= crashLimit:
		return hint.Add(fmt.Errorf("%s: %s exited and was restarted %d times%s", h.Name, h.Unit().Title(), restarts, result(h, unit)), fix)
	}
	return nil
}

// result is how the unit ended. The kubelet does not say it.
func result(h *engine.Host, unit actual.UnitFact) string {
	if h.Unit().IsPod() {
		return ""
	}
	return " (" + unit.Result + ")"
}
