package checkup

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"muster/kvserver/report"
	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/member"
	"muster/provision/membership"
	"muster/provision/remote"
	"muster/provision/service"
)

func hexID(id uint64) string { return strconv.FormatUint(id, 16) }

// ask asks the member of a host, and reads its log if it does not serve.
func (c *checkup) ask(ctx context.Context, h *engine.Host, seen *diagnosis.Host, answer *Answer) {
	m := &seen.Member
	var err error
	switch {
	case h.Facts.Restrictions.NoForwarding:
		err = remote.ErrNoForwarding
	case !membership.IsListening(ctx, h, h.Serving.ClientURL):
		err = fmt.Errorf("no process listens at %s", h.Serving.ClientURL)
	case c.client == nil || seen.Distrusts || seen.CA != "" && !slices.Contains(c.Workstation.CAs, seen.CA):
		// The metrics port needs no certificate, and tells whether only the workstation is at fault.
		_, unready := get(ctx, h, "/readyz?exclude=data_corruption")
		m.Serves, err = unready == nil, errors.New("the certificates of the workstation cannot be used to ask it")
	default:
		err = c.look(ctx, h, answer)
		m.Serves = err == nil && answer.View.Leader != 0 && !answer.View.Learner
	}
	if err != nil {
		m.Problem = fmt.Sprintf("%v (%s: ActiveState=%s SubState=%s)", err, seen.Unit, h.Facts.Unit.Active, h.Facts.Unit.Sub)
	}
	if v := answer.View; v.MemberID != 0 {
		m.ID, m.ClusterID = hexID(v.MemberID), hexID(v.ClusterID)
		m.Revision, m.InUse, m.Quota, m.Alarms = v.Revision, v.DBInUse, v.Quota, alarmsIn(v.Errors)
		readGrowthLimits(ctx, h, m)
	}
	if seen.Started {
		c.readHistory(ctx, h, seen, answer)
	}
	if seen.Installed && !m.Serves {
		seen.Log = service.Journal(ctx, h)
		findMissingProgram(ctx, h, seen)
	}
	if c.Cluster.Backup != nil {
		c.readBackups(ctx, h, seen, answer)
	}
}

// findMissingProgram counts a unit without its program as not installed: no restart can help it.
func findMissingProgram(ctx context.Context, h *engine.Host, seen *diagnosis.Host) {
	program := path.Join(h.Want.Programs.Dir, h.Want.Programs.Server)
	if seen.Running || seen.Unprivileged || !strings.Contains(h.Facts.Files[h.Unit().Path].Text, "ExecStart="+program+" ") {
		return
	}
	result, err := h.Remote.Run(ctx, remote.Command{Label: "look for the server", Script: `[ -e "$1" ] || echo missing`, Args: []string{program}})
	if err == nil && strings.TrimSpace(result.Stdout) == "missing" {
		seen.Installed, seen.Started, seen.UnitState = false, false, "without its program "+program
	}
}

// look asks a member through the connection of its host.
func (c *checkup) look(ctx context.Context, h *engine.Host, answer *Answer) error {
	ctx, cancel := context.WithTimeout(ctx, h.Remote.Limit(membership.CallTimeout))
	defer cancel()
	var mu sync.Mutex
	var expires time.Time
	config := c.client.Clone()
	config.VerifyConnection = func(state tls.ConnectionState) error {
		mu.Lock()
		defer mu.Unlock()
		expires = state.PeerCertificates[0].NotAfter
		return nil
	}
	client, err := member.Connect(h.Serving.ClientURL, config, h.Remote.DialContext)
	if err != nil {
		return err
	}
	defer client.Close() //nolint:errcheck // nothing is lost
	answer.View, err = member.Look(ctx, client)
	mu.Lock()
	defer mu.Unlock()
	answer.Expires = expires
	switch {
	case err == nil || ctx.Err() == nil:
		return err
	case answer.View.MemberID != 0:
		return errors.New("no leader")
	case expires.IsZero():
		return errors.New("no TLS connection to the member is possible")
	}
	return fmt.Errorf("the member does not answer within %v", membership.CallTimeout)
}

var alarmText = regexp.MustCompile(`^(?:memberID:(\d+) )?alarm:(\w+)`)

func alarmsIn(texts []string) (alarms []diagnosis.Alarm) {
	for _, text := range texts {
		if m := alarmText.FindStringSubmatch(text); m != nil {
			id, _ := strconv.ParseUint(m[1], 10, 64) // 0 if the alarm names no member
			alarms = append(alarms, diagnosis.Alarm{Type: m[2], MemberID: hexID(id)})
		}
	}
	return alarms
}

// readHistory comes after the linearizable request of look, so that the member is not behind what
// the ledger has.
func (c *checkup) readHistory(ctx context.Context, h *engine.Host, seen *diagnosis.Host, answer *Answer) {
	var err error
	if answer.history, err = historyOf(ctx, h); err != nil {
		if !errors.Is(err, errNoRoute) {
			seen.Member.HistoryError = err.Error()
		}
		return
	}
	m, told := &seen.Member, answer.history
	m.History, m.Conflicts, m.Lineage = told.History, told.Conflicts, told.Lineage
	m.Revision = max(m.Revision, told.Revision)
}

// errNoRoute is the answer of etcd and of earlier releases to a newer route.
var errNoRoute = errors.New("404 Not Found")

func historyOf(ctx context.Context, h *engine.Host) (told report.History, err error) {
	body, err := get(ctx, h, "/history")
	if err == nil {
		err = json.Unmarshal(body, &told)
	}
	return told, err
}

// get reads a path of the metrics port.
func get(ctx context.Context, h *engine.Host, path string) ([]byte, error) {
	return getURL(ctx, h, nil, h.Serving.MetricsURL+path)
}

func getURL(ctx context.Context, h *engine.Host, config *tls.Config, address string) ([]byte, error) {
	client := &http.Client{Transport: &http.Transport{DialContext: h.Remote.DialContext, TLSClientConfig: config, DisableKeepAlives: true}, Timeout: membership.CallTimeout}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close() //nolint:errcheck // nothing is lost
	if response.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("%s returns %w", address, errNoRoute)
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returns %s", address, response.Status)
	}
	return io.ReadAll(io.LimitReader(response.Body, 10<<20))
}

// metricsOf returns the metrics without labels.
func metricsOf(ctx context.Context, h *engine.Host) map[string]float64 {
	body, _ := get(ctx, h, "/metrics") // the problem of the member has the reason
	return parseMetrics(body)
}

func parseMetrics(body []byte) map[string]float64 {
	values := map[string]float64{}
	for lines := bufio.NewScanner(bytes.NewReader(body)); lines.Scan(); {
		if name, value, ok := strings.Cut(lines.Text(), " "); ok && !strings.ContainsAny(name, "#{") {
			values[name], _ = strconv.ParseFloat(value, 64)
		}
	}
	return values
}

// listMembers determines the voters, from the most reliable source that there is.
func (c *checkup) listMembers() {
	var expected []member.Expected
	views := map[string]member.View{}
	for i, h := range c.hosts {
		want := h.Want.Member
		expected = append(expected, member.Expected{Name: want.Name, PeerURL: want.PeerURL, ClientURL: want.ClientURL})
		if v := c.Answers[i].View; v.Leader != 0 && c.Observation.Hosts[i].Member.Problem == "" {
			views[h.Name] = v
		}
	}
	if err := member.Agree(expected, views); err != nil {
		c.Disagreement = err.Error()
	}
	c.Voters = c.listedVoters()
	if c.Listed = len(c.Voters) > 0; c.Listed {
		return
	}
	recorded := slices.ContainsFunc(c.Observation.Hosts, func(h diagnosis.Host) bool { return h.ClusterID != "" })
	current := slices.ContainsFunc(c.Observation.Hosts, func(h diagnosis.Host) bool { return h.ClusterID == c.Ledger.ClusterID && h.ClusterID != "" })
	if current {
		for _, m := range c.Ledger.Members {
			c.Voters = append(c.Voters, diagnosis.Voter{Name: m.Name, Started: !slices.ContainsFunc(c.Observation.Hosts, func(h diagnosis.Host) bool { return h.Name == m.Name && h.CA != "" })})
		}
	}
	for _, h := range c.Observation.Hosts { // the ledger may be older than the last member
		known := slices.ContainsFunc(c.Voters, func(v diagnosis.Voter) bool { return v.Name == h.Name })
		if !known && !h.WasRemoved() && (h.ClusterID != "" || h.Unreachable != "" || !recorded) {
			c.Voters = append(c.Voters, diagnosis.Voter{Name: h.Name})
		}
	}
}

// listedVoters returns the list of a member with a leader, or else of the most advanced one.
func (c *checkup) listedVoters() (voters []diagnosis.Voter) {
	for _, a := range c.Answers {
		for _, m := range a.View.Members {
			if !m.IsLearner && len(m.PeerURLs) > 0 {
				voters = append(voters, diagnosis.Voter{Name: m.Name, PeerURL: m.PeerURLs[0], Started: len(m.ClientURLs) > 0})
			}
		}
		if len(voters) > 0 {
			return voters
		}
	}
	var revision int64
	for _, a := range c.Answers {
		if len(a.history.Voters) > 0 && a.history.Revision > revision {
			voters, revision = nil, a.history.Revision
			for _, v := range a.history.Voters {
				voters = append(voters, diagnosis.Voter(v))
			}
		}
	}
	return voters
}
