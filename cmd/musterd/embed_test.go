package main

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/pkg/v3/flags"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"muster/kvserver/test/support/randomtest"
)

var (
	configurations = flag.Int("configurations", 300, "number of random configuration files, and of random environments, to compare with etcd")
	configSeed     = flag.Uint64("config.seed", 0, "seed of the random configurations; 0 draws one")
)

// pools are values for the settings of a type, as they are written in YAML. Missing are
// those that musterd accepts and etcd does not: quoted numbers and numbers as text.
var pools = map[string][]string{
	"text":     {"a", "'b c'", `"d"`, "'010'", "~", "", "2026-01-02", "!!str 5", "[a, {}]", "{a: b}"},
	"bool":     {"true", "false", "yes", "no", "on", "off", "Yes", "NO", "On", "FALSE", "y", "n", "~", "", "maybe", "{}"},
	"number":   {"20", "5000", "0x1388", "5_000", "013610", "5e3", "5000.0", "~", "", "-1", "1.5", "many", "99999999999999999999", "{}"},
	"span":     {"1000000000", "5_000_000_000", "6e10", "~", "", "1.5", "soon", "{}"},
	"learners": {"2", "0x2", "~", "", "1.5", "many", "{}"}, // etcd accepts a negative number, with which no learner can be added
	"urls":     {"http://localhost:1", "'http://127.0.0.1:1,http://localhost:2'", `"http://10.0.0.1:3"`, "~", "", "{}"},
	"time":     {"'1'", `"30m"`, "~", "", "{}"},
	"list":     {"[a, b]", "[]", "['yes', '010']", "~", "", "\n  - a\n  - 'b'", "{}"},
}

// fileKeys are settings of the configuration file with their types.
var fileKeys = map[string]string{
	"name": "text", "data-dir": "text", "wal-dir": "text", "initial-cluster-token": "text", "auth-token": "text", "auto-compaction-retention": "time",
	"strict-reconfig-check": "bool", "enable-pprof": "bool", "enable-grpc-gateway": "bool", "force-new-cluster": "bool", "initial-election-tick-advance": "bool", "pre-vote": "bool",
	"snapshot-count": "number", "heartbeat-interval": "number", "election-timeout": "number", "max-txn-ops": "number", "max-request-bytes": "number",
	"quota-backend-bytes": "number", "max-concurrent-streams": "number", "snapshot-catchup-entries": "number", "max-learners": "learners",
	"grpc-keepalive-min-time": "span", "grpc-keepalive-interval": "span", "watch-progress-notify-interval": "span", "corrupt-check-time": "span", "warning-apply-duration": "span",
	"listen-peer-urls": "urls", "listen-client-urls": "urls", "initial-advertise-peer-urls": "urls", "advertise-client-urls": "urls", "listen-metrics-urls": "urls",
	"client-transport-security.cert-file": "text", "client-transport-security.client-cert-auth": "bool", "client-transport-security.auto-tls": "bool",
	"client-transport-security.allowed-hostname": "list", "peer-transport-security.trusted-ca-file": "text", "peer-transport-security.allowed-cn": "list",
	"peer-transport-security.skip-client-san-verification": "bool", "socket-options.reuse-port": "bool", "socket-options.reuse-address": "bool",
	"client-transport-security": "", "socket-options": "", "discovery-config": "",
}

func randomFile(r *rand.Rand) string {
	keys := slices.Sorted(maps.Keys(fileKeys))
	r.Shuffle(len(keys), func(i, k int) { keys[i], keys[k] = keys[k], keys[i] })
	sections := map[string][]string{}
	var file strings.Builder
	for _, key := range keys[:1+r.IntN(6)] {
		pool := pools[fileKeys[key]]
		value := ""
		if len(pool) > 0 {
			value = pool[r.IntN(len(pool))]
		}
		section, name, within := strings.Cut(key, ".")
		if fileKeys[key] == "" {
			sections[section] = append(sections[section], "  # every setting is commented out")
			continue
		}
		if !within {
			name = key
		}
		line := name + ": " + value
		if within {
			sections[section] = append(sections[section], "  "+strings.ReplaceAll(line, "\n", "\n  "))
		} else {
			fmt.Fprintln(&file, line)
		}
	}
	for _, section := range slices.Sorted(maps.Keys(sections)) {
		fmt.Fprintf(&file, "%s:\n%s\n", section, strings.Join(sections[section], "\n"))
	}
	return file.String()
}

// loaded returns the settings that etcd has read, by the names of the flags.
func loaded(config *embed.Config) map[string]string {
	set := flag.NewFlagSet("etcd", flag.ContinueOnError)
	tls, peerTLS, selfSigned, peerSelfSigned := config.ClientTLSInfo, config.PeerTLSInfo, config.ClientAutoTLS, config.PeerAutoTLS
	copied := *config
	copied.AddFlags(set) // sets some of them to their defaults
	settings := map[string]string{}
	set.VisitAll(func(f *flag.Flag) { settings[f.Name] = f.Value.String() })
	for name, urls := range map[string][]url.URL{
		"listen-peer-urls": config.ListenPeerUrls, "listen-client-urls": config.ListenClientUrls, "listen-metrics-urls": config.ListenMetricsUrls,
		"initial-advertise-peer-urls": config.AdvertisePeerUrls, "advertise-client-urls": config.AdvertiseClientUrls,
	} {
		var texts []string
		for _, each := range urls {
			texts = append(texts, each.String())
		}
		settings[name] = strings.Join(texts, ",")
	}
	for name, value := range map[string]any{
		"cert-file": tls.CertFile, "client-cert-auth": tls.ClientCertAuth, "auto-tls": selfSigned, "client-cert-allowed-hostname": strings.Join(tls.AllowedHostnames, ","),
		"peer-trusted-ca-file": peerTLS.TrustedCAFile, "peer-auto-tls": peerSelfSigned, "peer-cert-allowed-cn": strings.Join(peerTLS.AllowedCNs, ","),
		"peer-skip-client-san-verification": peerTLS.SkipClientSANVerify, "enable-pprof": config.EnablePprof, "force-new-cluster": config.ForceNewCluster,
		"auto-compaction-retention": config.AutoCompactionRetention, "max-learners": config.MaxLearners, "max-concurrent-streams": config.MaxConcurrentStreams,
	} {
		settings[name] = fmt.Sprint(value)
	}
	return settings
}

// differences compares the settings that have an effect on musterd.
func differences(ours *options, theirs map[string]string) (differing []string) {
	for _, group := range ours.table() {
		for _, row := range group.rows {
			value, known := theirs[row.name]
			if row.name == "watch-progress-notify-interval" && slices.Contains([]string{"0s10m0s", "10m0s0s"}, value+row.value.String()) {
				continue // 0 is 10 minutes
			}
			// Both derive the initial cluster and the directory from other settings.
			if known && row.noEffect == "" && !slices.Contains([]string{"initial-cluster", "feature-gates"}, row.name) && value != row.value.String() {
				differing = append(differing, fmt.Sprintf("%s is %q, in etcd %q", row.name, row.value, value))
			}
		}
	}
	return differing
}

func seeded(t *testing.T) *rand.Rand {
	t.Helper()
	seed := *configSeed
	if seed == 0 {
		seed = randomtest.Seed(t)
	}
	t.Logf("-config.seed=%d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// Random configuration files are accepted or refused as by etcd's loader, with the same
// settings.
func TestConfigFilesLikeEtcd(t *testing.T) {
	quiet, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	stderr := os.Stderr
	os.Stderr = quiet // where etcd logs while it loads a file
	defer func() { os.Stderr = stderr; _ = quiet.Close() }()
	r, accepted := seeded(t), 0
	path := filepath.Join(t.TempDir(), "etcd.yaml")
	for range *configurations {
		file := randomFile(r)
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		theirs, refused := embed.ConfigFromFile(path)
		ours, err := parse([]string{"--config-file", path}, nil)
		if err == nil {
			err = ours.config.Validate()
		}
		switch {
		case (refused == nil) != (err == nil):
			t.Errorf("musterd: %v\netcd: %v\n%s", err, refused, file)
		case err == nil:
			accepted++
			if differing := differences(ours, loaded(theirs)); len(differing) > 0 {
				t.Errorf("%s\n%s", strings.Join(differing, "\n"), file)
			}
		}
	}
	if accepted < *configurations/10 {
		t.Errorf("only %d of %d files were accepted", accepted, *configurations)
	}
}

// Random environments are accepted or refused as by etcd, with the same settings.
func TestEnvironmentsLikeEtcd(t *testing.T) {
	values := []string{"a", "true", "false", "1", "0", "T", "yes", "5000", "0x10", "010", "1_000", "-1", "1s", "1h2m", "1.5", "", "http://localhost:1", "http://b:2,http://a:1", "a,b", "99999999999999999999"}
	r, accepted := seeded(t), 0
	names := make([]string, 0, len(fileKeys))
	for _, name := range slices.Sorted(maps.Keys(fileKeys)) {
		if !strings.Contains(name, ".") && !slices.Contains([]string{"", "urls", "learners"}, fileKeys[name]) {
			names = append(names, name)
		}
	}
	for range *configurations {
		set := flag.NewFlagSet("etcd", flag.ContinueOnError)
		embed.NewConfig().AddFlags(set)
		var environment []string
		for range 1 + r.IntN(2) {
			variable := flags.FlagToEnv("ETCD", names[r.IntN(len(names))])
			if slices.ContainsFunc(environment, func(pair string) bool { return strings.HasPrefix(pair, variable+"=") }) {
				continue
			}
			environment = append(environment, variable+"="+values[r.IntN(len(values))])
		}
		for _, pair := range environment {
			variable, value, _ := strings.Cut(pair, "=")
			if err := os.Setenv(variable, value); err != nil {
				t.Fatal(err)
			}
		}
		refused := flags.SetFlagsFromEnv(zap.NewNop(), "ETCD", set)
		for _, pair := range environment {
			variable, _, _ := strings.Cut(pair, "=")
			if err := os.Unsetenv(variable); err != nil {
				t.Fatal(err)
			}
		}
		ours, err := parse(nil, environment)
		if (refused == nil) != (err == nil) {
			t.Errorf("%q\nmusterd: %v\netcd: %v", environment, err, refused)
			continue
		}
		if err != nil {
			continue
		}
		accepted++
		theirs := map[string]string{}
		set.VisitAll(func(f *flag.Flag) { theirs[f.Name] = f.Value.String() })
		if differing := differences(ours, theirs); len(differing) > 0 {
			t.Errorf("%q: %s", environment, strings.Join(differing, "\n"))
		}
	}
	if accepted < *configurations/10 {
		t.Errorf("only %d of %d environments were accepted", accepted, *configurations)
	}
}
