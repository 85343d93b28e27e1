//go:build simulation

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/kvserver/test/chaos/cluster"
)

// The quantities that must level off. Each is the sum for all members.
const (
	heapMiB = iota
	goroutines
	descriptors
	dataFiles
	series
	logLines // in the last hour
	quantities
)

// levels has the name of each quantity, and by how much it may rise.
var levels = [quantities]struct {
	name string
	rise int
}{{"MiB of heap", 32}, {"goroutines", 30}, {"descriptors", 30}, {"files", 30}, {"metric series", 10}, {"log lines", 30}}

type sample [quantities]int

func (l *life) measure(ctx context.Context, hour int) error {
	for _, m := range l.cluster.Members() {
		m.Disk.WriteBack()
	}
	runtime.GC()
	runtime.GC() // empties the pools
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return err
	}
	now := sample{heapMiB: int(memory.HeapAlloc >> 20), goroutines: runtime.NumGoroutine(), descriptors: len(open)}
	for _, earlier := range l.samples {
		now[logLines] -= earlier[logLines]
	}
	newest := map[string]float64{}
	for _, m := range l.cluster.Members() {
		log, err := os.ReadFile(m.LogFile())
		if err != nil {
			return err
		}
		now[logLines] += bytes.Count(log, []byte("\n"))
		_ = filepath.WalkDir(m.DataDir(), func(string, fs.DirEntry, error) error { now[dataFiles]++; return nil })
		if m == l.away {
			continue
		}
		metrics, err := l.scrape(ctx, m)
		if err != nil {
			return fmt.Errorf("read the metrics of %s: %w", m.Name, err)
		}
		now[series] += len(metrics)
		for name, value := range metrics {
			newest[name] = max(newest[name], value)
		}
		if m != l.hanging {
			l.checkAge(metrics, report.StoreVerified, 13*time.Hour)
			l.checkAge(metrics, "muster_keys_compared_timestamp_seconds", 10*time.Minute)
		}
	}
	l.checkAge(newest, report.BackupVerified, (2*day+2)*time.Hour) // the member that verifies can be the sick one
	if hour != outageAt {
		l.checkAge(newest, report.BackupComplete, time.Minute)
	}
	if newest[report.BackupDamaged] > 0 {
		l.violate("backup", "a member reports damage")
	}
	if l.samples = append(l.samples, now); hour%6 == 0 {
		fmt.Printf("hour %d: %v\n", hour, now)
	}
	if hour%day != 0 {
		return nil
	}
	profile, err := os.Create(filepath.Join(*dirFlag, fmt.Sprintf("heap-%d.prof", hour)))
	if err != nil {
		return err
	}
	return errors.Join(pprof.WriteHeapProfile(profile), profile.Close())
}

func (s sample) String() string {
	var parts []string
	for quantity, value := range s {
		parts = append(parts, fmt.Sprint(value, " ", levels[quantity].name))
	}
	return strings.Join(parts, ", ")
}

func (l *life) scrape(ctx context.Context, m *cluster.Member) (map[string]float64, error) {
	transport := &http.Transport{Protocols: &http.Protocols{}, DialTLSContext: func(_ context.Context, _, address string) (net.Conn, error) {
		return l.world.DialClient(ctx, address)
	}}
	transport.Protocols.SetHTTP2(true)
	defer transport.CloseIdleConnections()
	response, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Get("https://" + m.Address + "/metrics")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	metrics := map[string]float64{}
	for line := range strings.Lines(string(page)) {
		if i := strings.LastIndexByte(line, ' '); i > 0 && line[0] != '#' {
			metrics[line[:i]], _ = strconv.ParseFloat(strings.TrimSpace(line[i:]), 64)
		}
	}
	return metrics, err
}

func (l *life) checkAge(metrics map[string]float64, name string, limit time.Duration) {
	if age := time.Since(time.Unix(int64(metrics[name]), 0)); age > limit {
		l.violate("timer", "%s is %v old", name, age.Round(time.Second))
	}
}

// checkLevels compares the end of each state of the cluster with its beginning. Medians leave out the daily work.
func (l *life) checkLevels() {
	const window = 6 // hours
	median := func(quantity, from int) int {
		var values []int
		for _, s := range l.samples[from : from+window] {
			values = append(values, s[quantity])
		}
		slices.Sort(values)
		return values[window/2]
	}
	for _, hours := range [][2]int{{day / 2, hangAt + day}, {day + day/2, absenceAt + day}, {absenceAt + 2*day, len(l.samples)}} {
		first, last := hours[0]+1, min(hours[1], len(l.samples))-window
		if last <= first {
			continue
		}
		for quantity, level := range levels {
			if before, after := median(quantity, first), median(quantity, last); after > before+level.rise {
				l.violate("growth", "%d %s at hour %d, and %d at hour %d", before, level.name, first, after, last)
			}
		}
	}
}
