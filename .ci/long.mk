# Long tests. Each needs a line in .ci/samples and a row in docs/development/testing.md, and runs go test with -v.

SEEDS ?= 50
test-repeated:
	$(MAKE) drill EPISODES=0
	$(GO) test -count=1 -v -timeout 20m $(TESTFLAGS) ./kvserver ./kvserver/test/answers -kvserver.client-front grpc
	$(GO) test -count=1 -v -timeout 90m $(TESTFLAGS) ./provision/test/simulated/clusters -adopted 3 -etcd-members 3 -access-seeds $(SEEDS)
	$(GO) test -count=1 -v -run TestModel $(TESTFLAGS) ./kvserver/internal/api/growthlimit -growthlimit.seeds $(SEEDS)
	$(GO) test -count=1 -v -run TestSameAsSSH $(TESTFLAGS) ./provision/remote -configurations $(SEEDS)
	$(GO) test -count=1 -v -timeout 60m -run TestOnSimulatedHosts $(TESTFLAGS) ./cmd/muster/test -kills 30

test-crashes:
	$(GO) test -count=1 -v -timeout 20m $(TESTFLAGS) -run TestEveryCrashPoint ./kvserver/internal/replica -replica.every-crash

RACE_PACKAGES ?= ./...
test-race:
	examples/lab/require gcc:build-essential
	CGO_ENABLED=1 $(GO) test -race -count=1 -v -p 1 -timeout 90m $(TESTFLAGS) $(RACE_PACKAGES)

ROUNDS ?= 20
TAGS ?=
test-faults:
	$(GO) test -count=1 -v -timeout 60m -tags 'grpcnotrace,$(TAGS)' $(TESTFLAGS) ./kvserver/test/faults -rounds $(ROUNDS)
	$(GO) test -count=1 -v -timeout 20m -tags 'grpcnotrace,$(TAGS)' $(TESTFLAGS) ./kvserver/internal/replica

CHAOS_TIME ?= 30m
CHAOS_SEED ?= 0
CHAOSFLAGS ?=
# The release that members change to in make chaos; empty for none.
CHAOS_RELEASES ?= $(RELEASED_PROGRAMS)
chaos: $(CHAOS_RELEASES)
	cd kvserver/test/chaos && $(GO) run . -time $(CHAOS_TIME) -seed $(CHAOS_SEED) \
	  -other-musterd "$$(echo $(abspath $(CHAOS_RELEASES:%=%/musterd)) | tr ' ' ,)" $(CHAOSFLAGS)

chaos-plants:
	cd kvserver/test/chaos && $(GO) run . -plants -seed $(CHAOS_SEED) $(CHAOSFLAGS)

SIMULATED_EPISODES ?= 300
simulate:
	cd kvserver/test/chaos && $(GO) run . -simulate -time 24h -episodes $(SIMULATED_EPISODES) -seed $(CHAOS_SEED) $(CHAOSFLAGS)

simulate-life:
	cd kvserver/test/chaos && $(GO) run . -simulate -life 218h -seed $(CHAOS_SEED) $(CHAOSFLAGS)

EPISODES ?= 200
DRILL_SEED ?= 0
DRILL_SEEDS ?=
DRILL_PROGRAMS ?=
DRILL_LOGS ?= .cache/drill
drill:
	$(GO) test -count=1 -v -timeout 0 -run 'TestDrill$$' ./provision/test/simulated/drill -drill.fixed -drill.episodes $(EPISODES) -drill.seed $(DRILL_SEED) \
	  -drill.seeds '$(DRILL_SEEDS)' -drill.programs '$(abspath $(DRILL_PROGRAMS))' -drill.logs '$(abspath $(DRILL_LOGS))' $(TESTFLAGS)

test-unfinished: $(RELEASED_PROGRAMS)
	$(GO) test -count=1 -v -timeout 0 -run TestUnfinished ./provision/test/simulated/drill -drill.every-kill \
	  -drill.released '$(abspath $(RELEASED_PROGRAMS))' -drill.logs '$(abspath $(DRILL_LOGS))' $(TESTFLAGS)

test-upgrade: $(RELEASED_PROGRAMS)
	$(GO) test -count=1 -v -timeout 1h -run TestRollingUpgrade ./kvserver/test/faults
	$(GO) test -count=1 -v -run TestUpgrade ./provision/test/simulated/drill -drill.released '$(abspath $(RELEASED_PROGRAMS))' \
	  -drill.programs '$(abspath $(DRILL_PROGRAMS))' -drill.logs '$(abspath $(DRILL_LOGS))' $(TESTFLAGS)

BILL_HOURS ?= 24
test-backup: .cache/s3-servers
	$(GO) test -count=1 -v -timeout 30m $(TESTFLAGS) -run TestBackupInRealStores ./provision/test/simulated/clusters -s3-servers $(abspath $<)/bin
	$(GO) test -count=1 -v -timeout 30m -parallel 10 -run TestCompleteMeansRestorable ./kvserver/archive -archive.seeds $(SEEDS)
	$(GO) test -count=1 -v -timeout 30m -run TestBill ./kvserver/archive -archive.hours $(BILL_HOURS)

FIRST_SEED ?= 1
REQUESTS ?= 1000000
HISTORY ?= 100000
test-differential:
	examples/lab/require $(REFERENCES)
	$(GO) test -count=1 -v -timeout 4h $(TESTFLAGS) ./kvserver/test/differential -first-seed $(FIRST_SEED) -seeds $(SEEDS) -requests $(REQUESTS) -history $(HISTORY)
	$(GO) test -count=1 -v -timeout 1h $(TESTFLAGS) ./kvserver/internal/api/v2api -v2api.seeds $(SEEDS) -v2api.requests 5000

test-clients:
	examples/lab/require $(REFERENCES)
	kvserver/test/otherclients/install
	$(GO) test -count=1 -tags clients,grpcnotrace -timeout 20m -v $(TESTFLAGS) ./kvserver/test/otherclients

test-arm64:
	examples/lab/require qemu-aarch64:qemu-user
	GOOS=linux GOARCH=arm64 $(GO) build -ldflags '$(LDFLAGS)' -o .cache/linux-arm64/ $(PROGRAMS:%=./cmd/%)
	$(GO) test -count=1 -v $(TESTFLAGS) -run TestARM64 ./provision/test/simulated/clusters -arm64 $(abspath .cache/linux-arm64)

test-packages: build
	$(MAKE) dist PLATFORMS=linux/$$($(GO) env GOARCH)
	examples/lab/package dist/*.deb
	export MUSTER_LAB_NAME=muster-lab-test MUSTER_LAB_NET=10.78.0; trap examples/lab/down EXIT; \
	  examples/lab/up; bin/muster apply --yes -f examples/lab/.state/muster-lab-test/inventory.yaml

CODE ?=
test-findings: build $(ROOTFS)/lab $(KUBERNETES) .cache/etcd/3.7
	examples/lab/require strace:strace
	$(LAB_TEST) -timeout 90m -lab.kubernetes $(abspath $(KUBERNETES))/bin -lab.etcd $(abspath .cache/etcd/3.7/bin/etcd) \
	  $(TESTFLAGS) -run 'TestFindings/$(CODE)'

# The package differs from a released one in one constant: certificates may last only minutes.
test-year: build $(NFPM) $(ROOTFS)/lab $(ROOTFS)/operator $(KUBERNETES) .cache/etcd/3.7
	rm -rf .cache/year && mkdir -p .cache/year
	sed '/minLifetime *=/s/time.Hour/time.Minute/' provision/inventory/check.go >.cache/year/check.go
	echo '{"Replace": {"provision/inventory/check.go": ".cache/year/check.go"}}' >.cache/year/overlay.json
	$(GO) build -overlay .cache/year/overlay.json -ldflags '$(LDFLAGS)' -o .cache/year/usr/bin/ ./cmd/muster
	cp bin/musterd bin/musterctl .cache/year/usr/bin
	ARCH=$$($(GO) env GOARCH) VERSION=$(VERSION) ROOT=.cache/year $(NFPM) package --config .ci/nfpm.yaml --target .cache/year/muster.deb
	$(LAB_TEST) -timeout 1h -parallel 4 -lab.package $(abspath .cache/year/muster.deb) -lab.operator $(ROOTFS)/operator \
	  -lab.kubernetes $(abspath $(KUBERNETES))/bin -lab.etcd $(abspath .cache/etcd/3.7/bin/etcd) -run TestYear $(TESTFLAGS)

test-partial-restore: build $(KUBERNETES)
	$(GO) test -count=1 -v -timeout 2h ./provision/test/controlplane/partialrestore -partial.kubernetes $(abspath $(KUBERNETES))/bin \
	  -partial.programs $(abspath bin) -partial.logs $(abspath .cache/partial-restore) -partial.seeds $(SEEDS) $(TESTFLAGS)

test-runaway: $(KUBERNETES)
	$(GO) test -count=1 -v -timeout 30m -run TestRunawayController ./kvserver/test/overload -overload.kubernetes $(abspath $(KUBERNETES))/bin $(TESTFLAGS)

test-slow-member: $(KUBERNETES)
	examples/lab/require strace:strace
	$(GO) test -count=1 -v -run TestControlPlaneOfASlowMember ./kvserver/test/overload -overload.kubernetes $(abspath $(KUBERNETES))/bin $(TESTFLAGS)

test-kubernetes: $(LINT) $(ROOTFS)/nodes
	examples/lab/require ip:iproute2 ssh:openssh-client ssh-keygen:openssh-client openssl:openssl gcc:gcc
	cd provision/test/controlplane/kubernetes && $(abspath $(LINT)) run --build-tags storagedata,grpcnotrace ./storagedata
	cd provision/test/controlplane/kubernetes && $(GO) test -exec '$(AS_ROOT)' -count=1 -timeout 90m -v . -rootfs $(ROOTFS)/nodes $(TESTFLAGS)

SCENARIO ?=
# BUILT=yes gives test-kubeadm the Kubernetes and the containerd of test-kubernetes.
BUILT ?=
test-kubeadm: build
	examples/lab/require mmdebstrap:mmdebstrap ip:iproute2 ssh-keygen:openssh-client jq:jq
	provision/test/controlplane/lifecycle/testdata/prepare .cache/kubeadm $(if $(BUILT),built)
	$(GO) test -count=1 -v -timeout 3h -run 'TestLifecycle/$(SCENARIO)' ./provision/test/controlplane/lifecycle $(if $(BUILT),-kubeadm.built) \
	  -kubeadm.files $(abspath .cache/kubeadm) -kubeadm.programs $(abspath bin) $(TESTFLAGS)

LIVES ?= 20
LIFE_SEED ?= 0
LIFE_SEEDS ?=
LIFE_JOBS ?=
LIFE_PARALLEL ?= 2
LIFE_PROGRAMS ?= bin
LIFE_LOGS ?= .cache/life
test-life: build $(KUBERNETES) $(RELEASED_PROGRAMS)
	examples/lab/require mmdebstrap:mmdebstrap ip:iproute2 ssh-keygen:openssh-client jq:jq openssl:openssl nft:nftables
	provision/test/controlplane/lifecycle/testdata/prepare .cache/kubeadm
	$(GO) test -count=1 -v -timeout 0 -parallel $(LIFE_PARALLEL) -run 'TestLife$$' ./provision/test/controlplane/lifecycle \
	  -kubeadm.files $(abspath .cache/kubeadm) -kubeadm.programs $(abspath $(LIFE_PROGRAMS)) -life.released $(abspath $(RELEASED_PROGRAMS)) \
	  -life.kubernetes $(abspath $(KUBERNETES))/bin -life.logs $(abspath $(LIFE_LOGS)) \
	  -life.seed $(LIFE_SEED) -life.count $(LIVES) -life.seeds '$(LIFE_SEEDS)' -life.jobs '$(LIFE_JOBS)' $(TESTFLAGS)

test-client-network: $(KUBERNETES) .cache/etcd/3.7
	@# Each cluster needs the network of a new process.
	status=0; for server in musterd etcd; do \
	  $(MAKE) test-life TESTFLAGS="-run TestClientNetwork/$$server -life.etcd $(abspath .cache/etcd/3.7)/bin/etcd "'$(TESTFLAGS)' || status=1; \
	done; exit $$status

test-blind:
	@# Each cluster needs the network of a new process.
	status=0; for topology in external stacked; do \
	  $(MAKE) test-life TESTFLAGS="-run TestBlindChanges/$$topology "'-blind.changes 60 $(TESTFLAGS)' || status=1; \
	done; exit $$status

NETWORKS ?= 40
test-networks:
	$(MAKE) test-life LIVES=$(NETWORKS) LIFE_LOGS=.cache/networks TESTFLAGS='-life.networks $(TESTFLAGS)'

test-hosts: build
	examples/lab/require mmdebstrap:mmdebstrap ip:iproute2 ssh-keygen:openssh-client
	[ -d .cache/hosts-rootfs ] || provision/test/support/testenv/realhost/rootfs .cache/hosts-rootfs busybox nftables rust-coreutils sudo-rs
	$(GO) test -count=1 -v -timeout 1h ./provision/test/realhosts/hardened $(TESTFLAGS) \
	  -hosts.rootfs $(abspath .cache/hosts-rootfs) -hosts.programs $(abspath bin)

test-adoption: build $(addprefix .cache/etcd/,3.4 3.5 3.6 3.7)
	examples/lab/require mmdebstrap:mmdebstrap ip:iproute2 ssh-keygen:openssh-client jq:jq openssl:openssl
	provision/test/controlplane/lifecycle/testdata/prepare .cache/kubeadm
	$(GO) test -count=1 -v -timeout 3h ./provision/test/realhosts/installations $(TESTFLAGS) \
	  -adoption.files $(abspath .cache/kubeadm) -adoption.etcds $(abspath .cache/etcd) -adoption.programs $(abspath bin)

FUZZTIME ?= 1m
fuzz:
	git grep -o '^func Fuzz\w*' -- '*_test.go' | while IFS=': ' read -r file _ target; do \
	  $(GO) test -v -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) ./$${file%/*}; \
	done
