module muster

go 1.27.0

// raft-wal 0.4.2 needs a package that later versions of go-metrics do not have.
replace github.com/hashicorp/go-metrics => github.com/hashicorp/go-metrics v0.5.4

require (
	filippo.io/age v1.4.0 // encrypts the CA key; operators have its tools
	github.com/agext/levenshtein v1.2.3 // finds the name that a misspelt key or flag is nearest to
	github.com/anishathalye/porcupine v1.3.1 // checks that a history was linearizable
	github.com/cloudflare/cfssl v1.7.2 // the CA library that operators know
	github.com/cockroachdb/pebble/v2 v2.1.7 // the store: atomic batches, cheap checkpoints, bloom filters, no cgo
	github.com/coreos/go-semver v0.3.1 // versions, compared as etcd compares them
	github.com/coreos/go-systemd/v22 v22.8.0 // writes and reads units, notifies systemd
	github.com/cyphar/filepath-securejoin v0.7.0 // keeps a simulated host's paths inside its directory
	github.com/dustin/go-humanize v1.1.0 // sizes as people write them
	github.com/fxamacker/cbor/v2 v2.10.0 // reads custom resources in CBOR, which Kubernetes writes with it
	github.com/golang-jwt/jwt/v5 v5.5.0 // web tokens of users, by the library that etcd signs them with
	github.com/google/go-cmp v0.7.0 // shows where two answers differ
	github.com/google/go-containerregistry v0.22.1 // the container image, without a container engine
	github.com/gorilla/websocket v1.5.4-0.20250319132907-e064f32e3674 // websockets on the JSON API
	github.com/grpc-ecosystem/grpc-gateway/v2 v2.35.0 // the JSON API: what etcd's generated gateway runs on
	github.com/hashicorp/go-hclog v1.6.3 // the logger that raft wants, passed on to slog
	github.com/hashicorp/raft v1.8.0 // consensus that others have run for ten years
	github.com/hashicorp/raft-wal v0.4.2 // the raft log: append-only segments, no compaction stalls
	github.com/invopop/jsonschema v0.14.0 // makes the inventory's JSON schema from its types
	github.com/jedib0t/go-pretty/v6 v6.10.0 // tables, and one live line per host
	github.com/johannesboyne/gofakes3 v1.4.0 // an S3 service for the tests
	github.com/jonboulle/clockwork v0.5.0 // a clock that tests move, for what happens by the hour
	github.com/klauspost/compress v1.21.1 // gzip that keeps up with the network; zstd for the raft log and the backups
	github.com/minio/minio-go/v7 v7.4.1 // the continuous backup in S3-compatible services
	github.com/pkg/sftp v1.13.13 // uploads binaries and snapshots with concurrent writes; the SFTP server of simulated hosts
	github.com/prometheus/client_golang v1.25.0 // /metrics
	github.com/prometheus/client_model v0.6.3 // reads metrics back, in the tests
	github.com/prometheus/common v0.75.0 // reads the metrics of members
	github.com/prometheus/procfs v0.23.0 // who listens on which port, for simulated hosts
	github.com/rogpeppe/go-internal v1.16.0 // txtar scripts: the command line, tested as it is typed
	github.com/soheilhy/cmux v0.1.5 // gRPC and plain HTTPS on one port, as etcd does it
	github.com/spf13/cobra v1.10.2 // the command line of kubectl and etcdctl
	github.com/spf13/pflag v1.1.0 // its flags, also for the simulated hosts' tools
	github.com/urfave/cli v1.22.17 // the command line of etcdctl of version 2, whose parsing and help scripts know
	github.com/xhit/go-str2duration/v2 v2.2.0 // the durations of Go, with days and weeks
	github.com/youmark/pkcs8 v0.0.0-20240726163527-a2c0da244d78 // private keys in encrypted PKCS#8
	go.etcd.io/bbolt v1.5.1 // the file format of etcd's snapshots, and of raft's term and vote
	go.etcd.io/etcd/api/v3 v3.7.5 // etcd's API, from etcd
	go.etcd.io/etcd/client/pkg/v3 v3.7.5 // file locks as etcd takes them
	go.etcd.io/etcd/client/v2 v2.305.37 // etcd's client of version 2
	go.etcd.io/etcd/client/v3 v3.7.5 // etcd's client: what verifies a cluster is what its users run
	go.etcd.io/etcd/etcdctl/v3 v3.7.5 // musterctl is etcdctl
	go.etcd.io/etcd/etcdutl/v3 v3.7.5 // and etcdutl
	go.etcd.io/etcd/pkg/v3 v3.7.5 // intervals, request IDs and exit codes, as etcd has them
	go.etcd.io/etcd/server/v3 v3.7.5 // what is in etcd's snapshots; in the tests etcd itself, the reference for ours
	go.etcd.io/raft/v3 v3.7.0 // messages in etcd's snapshots and logs
	go.uber.org/goleak v1.3.0 // finds goroutines that outlive a member
	go.uber.org/zap v1.28.0 // the logger that etcd's client wants, silenced
	go.yaml.in/yaml/v2 v2.4.5 // reads scalars of the configuration file as etcd does
	golang.org/x/crypto v0.62.0 // SSH, both ends; bcrypt for passwords
	golang.org/x/crypto/x509roots/fallback v0.0.0-20261222204925-9fdfd382df7f // root certificates for a container that has none
	golang.org/x/net v0.65.0 // reads HTTP/2 frames where gRPC and HTTPS share a port
	golang.org/x/sync v0.25.0 // hosts in parallel; the queue of large writes
	golang.org/x/sys v0.51.0 // system calls that the standard library lacks
	golang.org/x/term v0.49.0 // passphrases without echo; is this a terminal
	golang.org/x/text v0.45.0 // key files in UTF-16
	google.golang.org/grpc v1.86.0 // the transport of etcd's API
	google.golang.org/protobuf v1.36.12 // its encoding
	gopkg.in/ini.v1 v1.68.0 // reads ~/.aws/credentials; minio-go uses it too
	gopkg.in/natefinch/lumberjack.v2 v2.2.1 // rotates the log of musterd, and the journal of a simulated host
	gopkg.in/yaml.v3 v3.0.1 // YAML with the line and column of every node
	mvdan.cc/sh/v3 v3.15.0 // the shell of simulated hosts and of the container image
)

require (
	filippo.io/edwards25519 v1.2.0 // indirect
	filippo.io/hpke v0.4.0 // indirect
	filippo.io/nistec v0.0.4 // indirect
	github.com/DataDog/zstd v1.5.7 // indirect
	github.com/RaduBerinde/axisds v0.1.0 // indirect
	github.com/RaduBerinde/btreemap v0.0.0-20250419174037-3d62b7205d54 // indirect
	github.com/VividCortex/ewma v1.2.0 // indirect
	github.com/armon/go-metrics v0.4.1 // indirect
	github.com/bahlo/generic-list-go v0.2.0 // indirect
	github.com/benbjohnson/immutable v0.4.3 // indirect
	github.com/beorn7/perks v1.0.1 // indirect
	github.com/bgentry/speakeasy v0.2.0 // indirect
	github.com/buger/jsonparser v1.8.0 // indirect
	github.com/cenkalti/backoff/v7 v7.0.3 // indirect
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/cheggaaa/pb/v3 v3.3.0 // indirect
	github.com/clipperhouse/displaywidth v0.11.0 // indirect
	github.com/clipperhouse/uax29/v2 v2.7.1 // indirect
	github.com/cockroachdb/crlib v0.0.0-20241112164430-1264a2edc35b // indirect
	github.com/cockroachdb/errors v1.14.0 // indirect
	github.com/cockroachdb/logtags v0.0.0-20230118201751-21c54148d20b // indirect
	github.com/cockroachdb/redact v1.1.8 // indirect
	github.com/cockroachdb/swiss v0.0.0-20260820225851-333444432258 // indirect
	github.com/cockroachdb/tokenbucket v0.0.0-20230807174530-cc333fc44b06 // indirect
	github.com/coreos/etcd v3.3.27+incompatible // indirect
	github.com/coreos/go-systemd v0.0.0-20191104093116-d3cd4ed1dbcf // indirect
	github.com/coreos/pkg v0.0.0-20240122114842-bbd7aa9bf6fb // indirect
	github.com/cpuguy83/go-md2man/v2 v2.0.7 // indirect
	github.com/fatih/color v1.19.0 // indirect
	github.com/getsentry/sentry-go v0.50.1 // indirect
	github.com/go-logr/logr v1.4.4 // indirect
	github.com/go-logr/stdr v1.2.2 // indirect
	github.com/goccy/go-json v0.10.5 // indirect
	github.com/gogo/protobuf v1.3.2 // indirect
	github.com/golang/protobuf v1.5.4 // indirect
	github.com/golang/snappy v1.0.0 // indirect
	github.com/google/certificate-transparency-go v1.5.0 // indirect
	github.com/google/uuid v1.6.0 // indirect
	github.com/grpc-ecosystem/go-grpc-middleware/providers/prometheus v1.1.1 // indirect
	github.com/grpc-ecosystem/go-grpc-middleware/v2 v2.3.4 // indirect
	github.com/hashicorp/go-immutable-radix v1.3.1 // indirect
	github.com/hashicorp/go-metrics v0.7.0 // indirect
	github.com/hashicorp/go-msgpack/v2 v2.1.5 // indirect
	github.com/hashicorp/golang-lru v1.0.2 // indirect
	github.com/inconshreveable/mousetrap v1.1.0 // indirect
	github.com/jmoiron/sqlx v1.4.0 // indirect
	github.com/json-iterator/go v1.1.12 // indirect
	github.com/klauspost/cpuid/v2 v2.4.2 // indirect
	github.com/klauspost/crc32 v1.3.0 // indirect
	github.com/kr/fs v0.1.0 // indirect
	github.com/kr/pretty v0.3.1 // indirect
	github.com/kr/text v0.2.0 // indirect
	github.com/kylelemons/godebug v1.1.0 // indirect
	github.com/mattn/go-colorable v0.1.17 // indirect
	github.com/mattn/go-isatty v0.0.24 // indirect
	github.com/mattn/go-runewidth v0.0.34 // indirect
	github.com/minio/crc64nvme v1.1.1 // indirect
	github.com/minio/md5-simd v1.1.2 // indirect
	github.com/minio/minlz v1.3.3 // indirect
	github.com/modern-go/concurrent v0.0.0-20180306012644-bacd9c7ef1dd // indirect
	github.com/modern-go/reflect2 v1.0.2 // indirect
	github.com/munnerz/goautoneg v0.0.0-20191010083416-a7dc8b61c822 // indirect
	github.com/olekukonko/cat v0.0.0-20250911104152-50322a0618f6 // indirect
	github.com/olekukonko/errors v1.3.0 // indirect
	github.com/olekukonko/ll v0.1.10 // indirect
	github.com/olekukonko/tablewriter v1.1.6 // indirect
	github.com/opencontainers/go-digest v1.0.0 // indirect
	github.com/opencontainers/image-spec v1.1.1 // indirect
	github.com/pandatix/go-abnf v0.5.5 // indirect
	github.com/pb33f/go-yaml v0.1.0 // indirect
	github.com/pb33f/ordered-map/v2 v2.3.2 // indirect
	github.com/pelletier/go-toml v1.9.5 // indirect
	github.com/philhofer/fwd v1.2.1 // indirect
	github.com/pkg/errors v0.9.1 // indirect
	github.com/rivo/uniseg v0.4.7 // indirect
	github.com/rs/xid v1.6.0 // indirect
	github.com/russross/blackfriday/v2 v2.1.0 // indirect
	github.com/ryszard/goskiplist v0.0.0-20150312221310-2dfbae5fcf46 // indirect
	github.com/sirupsen/logrus v1.10.3 // indirect
	github.com/tinylib/msgp v1.6.5 // indirect
	github.com/tmc/grpc-websocket-proxy v0.0.0-20220101234140-673ab2c3ae75 // indirect
	github.com/weppos/publicsuffix-go v0.50.4 // indirect
	github.com/x448/float16 v0.8.4 // indirect
	github.com/xiang90/probing v0.0.0-20221125231312-a49e3df8f510 // indirect
	github.com/zeebo/xxh3 v1.2.1 // indirect
	github.com/zmap/zcrypto v0.0.0-20260906180147-3ed30b1e9340 // indirect
	github.com/zmap/zlint/v3 v3.7.3 // indirect
	go.opentelemetry.io/auto/sdk v1.2.2 // indirect
	go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc v0.73.0 // indirect
	go.opentelemetry.io/otel v1.48.0 // indirect
	go.opentelemetry.io/otel/exporters/otlp/otlptrace v1.48.0 // indirect
	go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc v1.48.0 // indirect
	go.opentelemetry.io/otel/log v1.48.0 // indirect
	go.opentelemetry.io/otel/metric v1.48.0 // indirect
	go.opentelemetry.io/otel/sdk v1.48.0 // indirect
	go.opentelemetry.io/otel/trace v1.48.0 // indirect
	go.opentelemetry.io/proto/otlp v1.12.0 // indirect
	go.shabbyrobe.org/gocovmerge v0.0.0-20230507111327-fa4f82cfbf4d // indirect
	go.uber.org/multierr v1.11.0 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	golang.org/x/exp v0.0.0-20261211212107-2c960c75c82f // indirect
	golang.org/x/time v0.16.0 // indirect
	golang.org/x/tools v0.54.0 // indirect
	google.golang.org/genproto/googleapis/api v0.0.0-20261221170044-6871568f69e5 // indirect
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261221170044-6871568f69e5 // indirect
	k8s.io/utils v0.0.0-20261209134722-0fdc4ec4e9cd // indirect
	sigs.k8s.io/yaml v1.6.0 // indirect
)
