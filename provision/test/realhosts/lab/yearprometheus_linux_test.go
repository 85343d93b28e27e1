package lab

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/provision/test/support/testenv/realhost"
)

// ask reads a route of the API of Prometheus.
func (s *site) ask(route string, data any) {
	s.t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	response, err := client.Get("http://" + s.operator.Address + ":9090/api/v1/" + route)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		s.t.Fatalf("%s: %v: %s", route, err, body)
	}
	unmarshal(s.t, string(body), &struct{ Data any }{data})
}

// values returns the result of a query of the dashboard.
func (s *site) values(query string) (all []float64) {
	s.t.Helper()
	var data struct{ Result []struct{ Value [2]any } }
	s.ask("query?query="+url.QueryEscape(strings.ReplaceAll(query, "$cluster", "prod")), &data)
	for _, series := range data.Result {
		if value, err := strconv.ParseFloat(fmt.Sprint(series.Value[1]), 64); err == nil && series.Value[1] != "NaN" {
			all = append(all, value)
		}
	}
	return all
}

type alert struct {
	Labels, Annotations map[string]string
	State               string
}

func (s *site) firing() map[string]alert {
	var data struct{ Alerts []alert }
	s.ask("alerts", &data)
	byName := map[string]alert{}
	for _, a := range data.Alerts {
		if a.State == "firing" {
			byName[a.Labels["alertname"]] = a
		}
	}
	return byName
}

// awaitAlert returns the description of an alert.
func (s *site) awaitAlert(name string, limit time.Duration) string {
	s.t.Helper()
	var got alert
	s.await(name, limit, func() error {
		all := s.firing()
		if got = all[name]; got.State == "" {
			return fmt.Errorf("these fire: %v", all)
		}
		return nil
	})
	s.t.Log(got.Annotations)
	return got.Annotations["description"]
}

// startPager returns the address of the receiver of the Alertmanager.
func (s *site) startPager() string {
	listener, err := net.Listen("tcp", realhost.WorkstationAddress+":0")
	if err != nil {
		s.t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		var page struct{ Alerts []alert }
		if json.NewDecoder(request.Body).Decode(&page) == nil {
			for _, a := range page.Alerts {
				s.pages.Store(a.Labels["alertname"], true)
			}
		}
	})}
	go server.Serve(listener)
	s.t.Cleanup(func() { server.Close() })
	return listener.Addr().String()
}

// expectPage stops a member as the tutorial does, and expects that the rest of the user's configuration works, too.
func (s *site) expectPage() {
	s.pages.Clear()
	s.sh("muster exec controller-2 -- systemctl stop musterd")
	s.await("MusterMemberDown at the receiver", 8*time.Minute, func() error {
		if _, paged := s.pages.Load("MusterMemberDown"); !paged {
			return fmt.Errorf("these fire: %v", s.firing())
		}
		return nil
	})
	s.sh("muster exec controller-2 -- systemctl start musterd")
	if up := s.values(`up{job="other"} and time() - timestamp(up) < 60`); !slices.Equal(up, []float64{1}) {
		s.t.Errorf("the other job is not scraped: %v", up)
	}
	s.awaitPanel(mayFail, 1, 1)
}

func (s *site) scrapeErrors() (all []string) {
	var data struct{ ActiveTargets []struct{ LastError string } }
	s.ask("targets", &data)
	for _, target := range data.ActiveTargets {
		all = append(all, target.LastError)
	}
	return all
}

// panels returns the queries of the dashboard by their titles.
func (s *site) panels() map[string]string {
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	unmarshal(s.t, s.sh("cat /etc/prometheus/muster/dashboard.json"), &dashboard)
	queries := map[string]string{}
	for _, p := range dashboard.Panels {
		queries[p.Title] = p.Targets[0].Expr
	}
	return queries
}

// awaitPanel waits until the largest value of a panel is within bounds.
func (s *site) awaitPanel(title string, least, most float64) {
	s.t.Helper()
	query := s.panels()[title]
	s.await(fmt.Sprintf("%q from %v to %v", title, least, most), 4*time.Minute, func() error {
		if values := s.values(query); len(values) == 0 || slices.Max(values) < least || slices.Max(values) > most {
			return fmt.Errorf("it shows %v", values)
		}
		return nil
	})
}

// absentWhileHealthy are the panels and metrics that have data only after a fault.
var absentWhileHealthy = []string{
	"Failed requests", "etcd_debugging_server_alarms", "muster:alarm", "muster_wrong_data", "muster_growth_limited",
}

// ofOtherServer are the metrics that a rule has beside one of this server.
var ofOtherServer = map[string][]string{
	"musterd": {"etcd_server_request_duration_seconds_bucket"},
	"etcd":    {"muster_build_info", "muster_last_snapshot_timestamp_seconds", "muster_write_duration_seconds_bucket"},
}

var metricName = regexp.MustCompile(`\b(muster|etcd|grpc_server)[_:][a-z_:]+`)

// checkQueries expects data for each panel, and for each metric of each rule.
func (s *site) checkQueries() {
	queries := s.panels()
	var data struct {
		Groups []struct {
			Rules []struct{ Name, Query, LastError string }
		}
	}
	s.ask("rules", &data)
	for _, group := range data.Groups {
		for _, rule := range group.Rules {
			if rule.LastError != "" {
				s.t.Errorf("%s: %s", rule.Name, rule.LastError)
			}
			for _, metric := range metricName.FindAllString(rule.Query, -1) {
				queries[metric] = metric
			}
		}
	}
	s.await(fmt.Sprint("data for ", len(queries), " queries"), 6*time.Minute, func() error {
		s.sh("muster ctl -- put greeting hello; muster ctl -- get greeting")
		var empty []string
		for name, query := range queries {
			if !slices.Contains(absentWhileHealthy, name) && !slices.Contains(ofOtherServer[s.server], name) && len(s.values(query)) == 0 {
				empty = append(empty, name)
			}
		}
		if len(empty) > 0 {
			return fmt.Errorf("these are empty: %q", empty)
		}
		return nil
	})
}
