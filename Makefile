# `make help` lists the main targets: the text after ## is their help, and ##@ begins a group.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

# Go's own tarball does not put itself on PATH, Debian keeps some of the tools
# the tests call in sbin.
export PATH := $(PATH):/usr/local/go/bin:/usr/local/sbin:/usr/sbin:/sbin
GO ?= go

# Everything is compiled as it is shipped, and so only once. Without gRPC's trace
# pages, which nothing serves, the linker can leave out what nobody calls.
export CGO_ENABLED := 0
# The compiler needs a third less CPU time without DWARF, which -s -w drops anyway, and with fewer garbage collections.
export GOFLAGS := $(GOFLAGS) -trimpath -tags=grpcnotrace -gcflags=all=-dwarf=false '-toolexec=env GOGC=400'

VERSION ?= $(shell sed -n 's/^const stamp = .*<\(.*\)>.*/\1/p' kvserver/report/release.go)
LDFLAGS := -s -w
PROGRAMS := muster musterd musterctl

# Tools are no part of the product: they stay out of go.mod.
LINT_VERSION := v2.15.0
LINT := .cache/golangci-lint-$(LINT_VERSION)/golangci-lint
# The modules beside the product's own. Only lint and its own targets compile the one that needs Kubernetes.
TESTED_MODULES := kvserver/test/chaos kvserver/test/benchmark kvserver/test/conformance
MODULES := $(TESTED_MODULES) provision/test/controlplane/kubernetes
APIDIFF_VERSION := v0.0.0-20261211212107-2c960c75c82f
APIDIFF := .cache/apidiff-$(APIDIFF_VERSION)/apidiff
NFPM_VERSION := v2.45.2
NFPM := .cache/nfpm-$(NFPM_VERSION)/nfpm
VULN_VERSION := v1.10.0
SBOM_VERSION := v1.10.0
SBOM := .cache/cyclonedx-gomod-$(SBOM_VERSION)/cyclonedx-gomod
SCRIPTS := .ci/run .ci/test .ci/release .ci/readme .ci/apidiff .ci/dist kvserver/test/otherclients/install
SCRIPTS += $(addprefix examples/lab/,up down image require install-inactive engine package)
SCRIPTS += $(addprefix provision/test/support/testenv/realhost/,rootfs boot.sh create.sh $(addprefix testdata/node/usr/local/,bin/kubeadm sbin/runc sbin/prepare-kubelet))
SCRIPTS += provision/test/controlplane/lifecycle/testdata/prepare provision/test/realhosts/lab/testdata/ansible/certificates
SCRIPTS += provision/remote/privilege.sh provision/internal/operation/restore/stage.sh provision/test/realhosts/lab/testdata/byhand.sh

# The servers that tests start themselves: etcd 3.4 for version 2 of the API, Prometheus for the alerts, a KDC and Dropbear for logins.
REFERENCES := etcd:etcd-server prometheus:prometheus krb5kdc:krb5-kdc kadmin.local:krb5-admin-server kinit:krb5-user
REFERENCES += dropbearconvert:dropbear-bin

# The tests of these packages run many clusters at once, so the packages run one after the other.
CLUSTER_PACKAGES := muster/provision/test/simulated/clusters muster/provision/test/simulated/drill muster/cmd/muster
SERVER_PACKAGES = $(filter-out muster/kvserver/test/%,$(shell $(GO) list ./kvserver/...)) muster/kvserver/test/answers
LONG_TESTS := $(shell awk -F : '/^. Long tests/, /^. Measurements/ { if (/^[a-z0-9-]+:/) print $$1 }' Makefile)

BENCH ?= .
BENCHFLAGS ?=
ROWS ?=
FUZZTIME ?= 1m
TESTFLAGS ?=
TEST_PARTS ?= test-unit test-clusters test-chaos-short test-lab test-manual
# The one package that test-unit or test-clusters runs.
ONLY :=
SCENARIO ?=
# BUILT=yes gives test-kubeadm the Kubernetes and the containerd of test-kubernetes.
BUILT ?=
CODE ?=
ROUNDS ?= 20
SEEDS ?= 50
FIRST_SEED ?= 1
BILL_HOURS ?= 24
NETWORKS ?= 40
RACE_PACKAGES ?= ./...
PARTS ?=
REQUESTS ?= 1000000
HISTORY ?= 100000
NODES ?= 1000
HOSTS ?= 50,125,250,500
INVENTORIES ?= 10,25,50,100
TAGS ?=
COMMIT ?= HEAD
BASE ?= main
CHECK_ONLY ?=
PREFIX ?= /usr/local
DESTDIR ?=
PLATFORMS ?=
HOST_ARCHS ?= amd64 arm64
CHAOS_TIME ?= 30m
CHAOS_SEED ?= 0
CHAOSFLAGS ?=
SIMULATED_EPISODES ?= 300
EPISODES ?= 200
DRILL_SEED ?= 0
DRILL_SEEDS ?=
DRILL_PROGRAMS ?=
DRILL_LOGS ?= .cache/drill
LIVES ?= 20
LIFE_SEED ?= 0
LIFE_SEEDS ?=
LIFE_JOBS ?=
LIFE_PARALLEL ?= 2
LIFE_PROGRAMS ?= bin
LIFE_LOGS ?= .cache/life
KUBERNETES ?= .cache/kubernetes-1.34.3
# The last release. lint compares the Go API with it, and test-upgrade starts from it.
RELEASED := f15413627603787258cda4d561bc1070ee83d53a
RELEASED_PROGRAMS ?= .cache/released-$(RELEASED)
# The release that members change to in make chaos; empty for none.
CHAOS_RELEASES ?= $(RELEASED_PROGRAMS)
# The files of real test hosts belong to root, so they stay outside the checkout.
ROOTFS ?= /var/cache/muster-test
AS_ROOT := $(if $(filter 0,$(shell id -u)),env,sudo --preserve-env env "PATH=$(PATH)")
LAB_TEST = $(GO) test -vet=off -exec '$(AS_ROOT)' -count=1 -v ./provision/test/realhosts/lab -lab.rootfs $(ROOTFS)/lab -lab.programs $(abspath bin)

##@ Build

help:
	@awk -F ':.*## ' '/^##@ / { printf "\n%s\n", substr($$0, 5) } /^[a-z-]+:.*## / { printf "  %-13s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

version:
	@echo $(VERSION)

build: ## build muster, musterd and musterctl into bin/
	@mkdir -p bin
	$(GO) build -ldflags '$(LDFLAGS)' -o bin/ $(PROGRAMS:%=./cmd/%)

demo: build ## run a demo cluster on this machine; needs only Go
	bin/muster demo --once

install: build man ## install them with manual pages into PREFIX (/usr/local)
	install -d $(addprefix $(DESTDIR)$(PREFIX)/,bin lib/muster share/man/man1 share/man/man5 share/bash-completion/completions share/zsh/site-functions share/fish/vendor_completions.d)
	install -m 755 $(PROGRAMS:%=bin/%) $(DESTDIR)$(PREFIX)/bin
	install -m 644 bin/man/*.1 $(DESTDIR)$(PREFIX)/share/man/man1
	install -m 644 bin/man/*.5 $(DESTDIR)$(PREFIX)/share/man/man5
	bin/muster completion bash >$(DESTDIR)$(PREFIX)/share/bash-completion/completions/muster
	bin/muster completion zsh >$(DESTDIR)$(PREFIX)/share/zsh/site-functions/_muster
	bin/muster completion fish >$(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d/muster.fish
	@# Hosts run Linux on either architecture, whatever this machine does.
	for arch in $(HOST_ARCHS); do for program in musterd musterctl; do \
	  [ "$$($(GO) env GOOS)/$$($(GO) env GOARCH)" = linux/$$arch ] || \
	    GOOS=linux GOARCH=$$arch $(GO) build -ldflags '$(LDFLAGS)' -o $(DESTDIR)$(PREFIX)/lib/muster/$$program-linux-$$arch ./cmd/$$program; \
	done; done

man: build
	bin/muster man bin/man

# PLATFORMS="linux/amd64 ..." selects the workstations, and HOST_ARCHS the hosts.
dist: $(NFPM) $(SBOM) ## create archives, packages and the image in dist/
	HOST_ARCHS='$(HOST_ARCHS)' NFPM=$(abspath $(NFPM)) SBOM=$(abspath $(SBOM)) .ci/dist $(VERSION) $(PLATFORMS)

# It needs vuln.go.dev. The workflows run it.
vulnerabilities:
	$(GO) run golang.org/x/vuln/cmd/govulncheck@$(VULN_VERSION) -tags grpcnotrace $(PROGRAMS:%=./cmd/%)

clean: ## remove bin/, dist/ and .cache/
	rm -rf bin dist .cache

##@ Before a commit

# make lint runs go vet, and make test runs the modules of the test tools.
check: ## run the short tests; needs only Go
	@# Nothing is installed for this target, so a missing reference program is no failure, even in CI.
	CI= $(GO) test -short -vet=off $(TESTFLAGS) $(or $(CHECK_ONLY),./...)

test-changed: ## run the tests that the changes since BASE (main) can affect
	@base=$$(git merge-base '$(BASE)' HEAD); \
	  files=$$(git diff --name-only --no-renames $$base && git ls-files --others --exclude-standard); \
	  $(GO) run ./provision/test/tooling/changed -strings $$base <<<"$$files"; \
	  suites=$$($(MAKE) -s list-affected <<<"$$files"); \
	  if [ -n "$$suites" ]; then $(MAKE) test-suites SUITES="$$suites"; else echo 'nothing has changed since $(BASE)'; fi

# It reads the paths of changed files, and prints the suites that they can affect.
list-affected:
	@$(GO) run ./provision/test/tooling/changed

# SUITES are directories of packages and modules. Go's cache of results does not know the programs that a test builds.
test-suites: units = $(filter-out $(CLUSTER_PACKAGES) $(MODULES:%=muster/%),$(SUITES:%=muster/%))
test-suites: clusters = $(filter $(SUITES:%=muster/%),$(CLUSTER_PACKAGES))
test-suites:
	$(if $(units),$(GO) test -count=1 -timeout 40m $(TESTFLAGS) $(units))
	for module in $(filter $(SUITES),$(TESTED_MODULES)); do $(GO) -C $$module test -count=1 $(TESTFLAGS) ./...; done
	$(if $(clusters),$(MAKE) test-clusters CLUSTER_PACKAGES='$(clusters)')
	$(if $(filter kvserver/test/chaos,$(SUITES)),$(MAKE) test-chaos-short)
	$(if $(filter provision/test/realhosts/lab,$(SUITES)),$(MAKE) test-lab test-manual)

lint: $(LINT) $(APIDIFF) ## check the released Go API; run golangci-lint and shellcheck
	.ci/apidiff $(abspath $(APIDIFF)) $(RELEASED)
	$(GO) vet -tags clients,grpcnotrace ./...
	for module in $(TESTED_MODULES); do $(GO) -C $$module vet ./...; done
	$(LINT) run ./...
	$(LINT) run --config .ci/collector.yml ./provision/internal/collector
	$(LINT) run --build-tags clients,grpcnotrace ./kvserver/test/otherclients
	for module in $(MODULES); do (cd $$module && $(abspath $(LINT)) run --build-tags grpcnotrace,simulation ./...) || exit; done
	for module in . $(MODULES); do \
	  (cd $$module && $(abspath $(LINT)) run --config $(abspath .ci/new-code.yml) --build-tags clients,grpcnotrace,simulation ./...) || exit; \
	done
	examples/lab/require shellcheck:shellcheck
	shellcheck -x -P examples/lab $(SCRIPTS)
	shellcheck --shell sh $$(find provision -path '*/scripts/*.sh')

setup: ## install what the tests need (Debian, root or sudo)
	examples/lab/require git:git systemd-analyze:systemd ss:iproute2 ps:procps ssh:openssh-client \
	  ssh-keygen:openssh-client sshd:openssh-server etcdctl:etcd-client \
	  iptables:iptables openssl:openssl tcsh:tcsh bsd-csh:csh fish:fish \
	  bzip2:bzip2 xz:xz-utils zstd:zstd zip:zip unzip:unzip shellcheck:shellcheck $(REFERENCES)

test: setup ## run setup and the tests of CI, and end with a table
	@.ci/test .cache/test $(TEST_PARTS)

# Go's cache of results does not know the programs that a test builds. The helpers that build them read this variable.
test-unit: export MUSTER_TEST_RUN = $(shell date +%s)-$(shell echo $$$$)
test-unit:
	status=0; for module in . $(TESTED_MODULES); do \
	  packages=$$($(GO) -C $$module list ./... | grep -vxF $(CLUSTER_PACKAGES:%=-e %)); \
	  $(if $(ONLY),packages=$$(grep -xF $(ONLY) <<<"$$packages") || continue;) \
	  $(GO) -C $$module test -vet=off -timeout 40m $(TESTFLAGS) $$packages || status=1; \
	done; exit $$status

test-clusters:
	$(GO) test -vet=off -count=1 -p 1 -timeout 40m $(TESTFLAGS) $(or $(ONLY),$(CLUSTER_PACKAGES))

test-chaos-short:
	$(MAKE) chaos CHAOS_TIME=1m CHAOS_SEED=1 CHAOS_RELEASES=
	$(MAKE) simulate SIMULATED_EPISODES=8 CHAOS_SEED=1

test-lab: build $(ROOTFS)/lab
	$(LAB_TEST) -timeout 15m -run 'TestLab|TestFindings' -lab.sample 3 $(TESTFLAGS)

test-manual: build $(ROOTFS)/lab ## run the examples of the manual (a part of make test)
	$(LAB_TEST) -timeout 15m -run TestManual $(TESTFLAGS)

test-readme: $(ROOTFS)/minimal
	CHECK_ONLY='$(CHECK_ONLY)' .ci/readme $< $(COMMIT)

##@ Before a release (docs/development/testing.md lists the long tests and the measurements)

# The seed stays the same until the release, so a part that is repeated after a fix tries the same cases.
test-release: setup ## run a sample of each long test (root, starts Docker); PARTS="A B" selects
	@MUSTER_TEST_SEED=$${MUSTER_TEST_SEED:-$(VERSION)} .ci/release .cache/release $(PARTS)

test-all: test $(LONG_TESTS) ## run make test and the whole long tests (root; many hours)

# The scheduled workflow makes a job of each.
list-test-all:
	@echo test $(LONG_TESTS)

# Long tests. Each needs a line in .ci/samples and a row in docs/development/testing.md, and runs go test with -v.

test-repeated:
	$(MAKE) drill EPISODES=0
	$(GO) test -count=1 -v -timeout 20m $(TESTFLAGS) ./kvserver ./kvserver/test/answers -kvserver.client-front grpc
	$(GO) test -count=1 -v -timeout 90m $(TESTFLAGS) ./provision/test/simulated/clusters -adopted 3 -etcd-members 3 -access-seeds $(SEEDS)
	$(GO) test -count=1 -v -run TestModel $(TESTFLAGS) ./kvserver/internal/api/growthlimit -runaway.seeds $(SEEDS)
	$(GO) test -count=1 -v -run TestSameAsSSH $(TESTFLAGS) ./provision/remote -configurations $(SEEDS)
	$(GO) test -count=1 -v -timeout 60m -run TestOnSimulatedHosts $(TESTFLAGS) ./cmd/muster -kills 30

test-crashes:
	$(GO) test -count=1 -v -timeout 20m $(TESTFLAGS) -run TestEveryCrashPoint ./kvserver/internal/replica -replica.every-crash

test-race:
	examples/lab/require gcc:build-essential
	CGO_ENABLED=1 $(GO) test -race -count=1 -v -p 1 -timeout 90m $(TESTFLAGS) $(RACE_PACKAGES)

test-faults:
	$(GO) test -count=1 -v -timeout 60m -tags 'grpcnotrace,$(TAGS)' $(TESTFLAGS) ./kvserver/test/faults -rounds $(ROUNDS)
	$(GO) test -count=1 -v -timeout 20m -tags 'grpcnotrace,$(TAGS)' $(TESTFLAGS) ./kvserver/internal/replica

chaos: $(CHAOS_RELEASES)
	cd kvserver/test/chaos && $(GO) run . -time $(CHAOS_TIME) -seed $(CHAOS_SEED) \
	  -other-musterd "$$(echo $(abspath $(CHAOS_RELEASES:%=%/musterd)) | tr ' ' ,)" $(CHAOSFLAGS)

chaos-plants:
	cd kvserver/test/chaos && $(GO) run . -plants -seed $(CHAOS_SEED) $(CHAOSFLAGS)

simulate:
	cd kvserver/test/chaos && $(GO) run . -simulate -time 24h -episodes $(SIMULATED_EPISODES) -seed $(CHAOS_SEED) $(CHAOSFLAGS)

simulate-life:
	cd kvserver/test/chaos && $(GO) run . -simulate -life 218h -seed $(CHAOS_SEED) $(CHAOSFLAGS)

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

test-backup: .cache/s3-servers
	$(GO) test -count=1 -v -timeout 30m $(TESTFLAGS) -run TestBackupInRealStores ./provision/test/simulated/clusters -s3-servers $(abspath $<)/bin
	$(GO) test -count=1 -v -timeout 30m -parallel 10 -run TestCompleteMeansRestorable ./kvserver/archive -archive.seeds $(SEEDS)
	$(GO) test -count=1 -v -timeout 30m -run TestBill ./kvserver/archive -archive.hours $(BILL_HOURS)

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

test-findings: build $(ROOTFS)/lab $(KUBERNETES)
	examples/lab/require strace:strace
	$(LAB_TEST) -timeout 90m -lab.kubernetes $(abspath $(KUBERNETES))/bin $(TESTFLAGS) -run 'TestFindings/$(CODE)'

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

test-kubeadm: build
	examples/lab/require mmdebstrap:mmdebstrap ip:iproute2 ssh-keygen:openssh-client jq:jq
	provision/test/controlplane/lifecycle/testdata/prepare .cache/kubeadm $(if $(BUILT),built)
	$(GO) test -count=1 -v -timeout 3h -run 'TestLifecycle/$(SCENARIO)' ./provision/test/controlplane/lifecycle $(if $(BUILT),-kubeadm.built) \
	  -kubeadm.files $(abspath .cache/kubeadm) -kubeadm.programs $(abspath bin) $(TESTFLAGS)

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

fuzz:
	git grep -o '^func Fuzz\w*' -- '*_test.go' | while IFS=': ' read -r file _ target; do \
	  $(GO) test -v -run '^$$' -fuzz "^$$target\$$" -fuzztime $(FUZZTIME) ./$${file%/*}; \
	done

# Measurements. Each needs a row in docs/development/testing.md.

test-fleet:
	$(GO) test -count=1 -timeout 3h -v -run 'TestFleet$$' ./cmd/muster -hosts $(HOSTS) -inventories $(INVENTORIES) $(TESTFLAGS)

test-memory:
	$(GO) test -count=1 -v -timeout 30m -run TestMeasure ./kvserver/test/overload -overload.measure $(TESTFLAGS)

# Only a whole run writes the manual.
bench: installer = $(if $(ROWS)$(BENCHFLAGS),$(findstring installer,$(ROWS)),installer)
bench: build $(RELEASED_PROGRAMS) $(ROOTFS)/lab ## measure etcd, the last release and this checkout (root); ROWS=TEXT selects
	examples/lab/require ip:iproute2 iptables:iptables
	: >.cache/installer-rows
	$(if $(installer),$(LAB_TEST) -run TestInstallerCost -lab.released $(abspath $(RELEASED_PROGRAMS)) -lab.rows $(abspath .cache/installer-rows))
	cd kvserver/test/benchmark && $(GO) run -exec '$(AS_ROOT)' . -rounds 3 -phase 10s -musterd $(abspath bin/musterd) -released $(abspath $(RELEASED_PROGRAMS))/musterd \
	  -rows '$(ROWS)' -more-rows $(abspath .cache/installer-rows) $(if $(ROWS)$(BENCHFLAGS),,-page $(abspath docs/performance.md)) $(BENCHFLAGS)

bench-variants:
	examples/lab/require strace:strace
	cd kvserver/test/benchmark && for variant in '-parts lists' '-parts apiserver -sync-delay 5ms' '-parts apiserver -round-trip 1ms' '-parts apiserver -pods 150000'; do \
	  $(GO) run . $$variant $(BENCHFLAGS); \
	done

bench-flags:
	cd kvserver/test/benchmark && for flag in --client-front=grpc --compress-raft-log=false; do \
	  $(GO) run . -parts apiserver -rounds 3 -against=$$flag $(BENCHFLAGS); \
	done

bench-size: build $(ROOTFS)/lab
	cd kvserver/test/benchmark && for gib in 2 8; do $(GO) run . -parts recovery -gib $$gib $(BENCHFLAGS); done
	$(LAB_TEST) -timeout 1h -run TestTimeToRecover -lab.mib 2048
	cd kvserver/test/benchmark && for part in 'size -gib 2' large-deletion; do $(GO) run . -only musterd -parts $$part $(BENCHFLAGS); done
	cd kvserver/test/benchmark && $(GO) run . -parts upkeep,bulk,backup-check -keys 300000,3000000 $(BENCHFLAGS)
	cd kvserver/test/benchmark && for store in '1 -keys 1500000 -value-bytes 20000' '1 -keys 10000000' '3 -keys 500000 -value-bytes 20000'; do \
	  $(GO) run -exec '$(AS_ROOT)' . -only musterd -parts capacity -phase 5m -members $$store $(BENCHFLAGS); \
	done

bench-reboot: $(RELEASED_PROGRAMS)
	cd kvserver/test/benchmark && $(GO) run -exec '$(AS_ROOT)' . -only released,musterd -released $(abspath $(RELEASED_PROGRAMS))/musterd \
	  -parts reboot-lists -pods 400000 $(BENCHFLAGS)

bench-faults:
	examples/lab/require ip:iproute2 iptables:iptables strace:strace
	cd kvserver/test/benchmark && $(GO) run . -parts faults,sick $(BENCHFLAGS)

bench-kubernetes:
	examples/lab/require ssh-keygen:openssh-client
	cd provision/test/controlplane/kubernetes && $(GO) test -count=1 -timeout 6h -v -run TestSimulatedNodes . -without-stacked -simulated-nodes $(NODES) $(TESTFLAGS)

bench-top:
	$(GO) test -count=1 -v -timeout 30m -run TestMeasureTop ./cmd/muster -top.keys 1000000 $(TESTFLAGS)

bench-functions:
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem ./...

bench-provision: build $(RELEASED_PROGRAMS) $(ROOTFS)/lab
	examples/lab/require ansible-playbook:ansible openssl:openssl
	$(LAB_TEST) -timeout 3h -run TestProvisionSpeed -lab.released $(abspath $(RELEASED_PROGRAMS)) $(BENCHFLAGS)

bench-upload: build $(RELEASED_PROGRAMS) $(ROOTFS)/lab
	$(LAB_TEST) -timeout 3h -run TestUploadSpeed -lab.released $(abspath $(RELEASED_PROGRAMS)) $(BENCHFLAGS)

# Tools and programs that the targets above fetch.

$(ROOTFS)/lab: PACKAGES := iptables python3
$(ROOTFS)/nodes: PACKAGES := containerd runc jq podman conmon containernetworking-plugins iptables
$(ROOTFS)/operator: PACKAGES := cron prometheus prometheus-alertmanager curl
$(ROOTFS)/lab $(ROOTFS)/nodes $(ROOTFS)/operator:
	examples/lab/require mmdebstrap:mmdebstrap
	$(AS_ROOT) MUSTER_LAB_SUITE=bookworm provision/test/support/testenv/realhost/rootfs $@ $(PACKAGES)

# It has only what the README names. .ci/readme adds Go.
$(ROOTFS)/minimal:
	examples/lab/require mmdebstrap:mmdebstrap
	$(AS_ROOT) rm -rf --one-file-system $@.part
	$(AS_ROOT) mkdir -p $@.part
	$(AS_ROOT) mmdebstrap --quiet --variant=minbase --include=git,make bookworm $@.part $(or $(MUSTER_LAB_MIRROR),http://deb.debian.org/debian)
	$(AS_ROOT) mv -T $@.part $@

.cache/etcd/3.4:
	micromamba create -y -p $(abspath $@) --override-channels -c conda-forge etcd=3.4.16

.cache/etcd/3.5: PATCH := 21
.cache/etcd/3.6: PATCH := 8
.cache/etcd/3.5 .cache/etcd/3.6:
	rm -rf $@.part && mkdir -p $@.part
	cd $@.part && $(GO) mod init etcd && $(GO) get go.etcd.io/etcd/server/v3@v$(@F).$(PATCH) && \
	  $(GO) build -buildvcs=false -ldflags '$(LDFLAGS)' -o bin/etcd go.etcd.io/etcd/server/v3
	mv $@.part $@

.cache/etcd/3.7:
	$(GO) build -ldflags '$(LDFLAGS)' -o $@/bin/etcd go.etcd.io/etcd/server/v3

.cache/s3-servers:
	micromamba create -y -p $(abspath $@) --override-channels -c conda-forge rclone=1.73.3 seaweedfs=4.18

.cache/kubernetes-%:
	micromamba create -y -p $(abspath $@) --override-channels -c conda-forge kubernetes-server=$* kubernetes-client=$*

.cache/released-%:
	rm -rf $@.source && mkdir -p $@.source
	git archive $* | tar -x -C $@.source
	cd $@.source && $(GO) build -buildvcs=false -ldflags '$(LDFLAGS)' -o bin/ $(PROGRAMS:%=./cmd/%)
	mv $@.source/bin $@ && rm -rf $@.source

$(APIDIFF):
	GOBIN=$(abspath $(@D)) $(GO) install golang.org/x/exp/cmd/apidiff@$(APIDIFF_VERSION)

$(LINT):
	GOBIN=$(abspath $(@D)) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT_VERSION)

$(NFPM):
	GOBIN=$(abspath $(@D)) $(GO) install github.com/goreleaser/nfpm/v2/cmd/nfpm@$(NFPM_VERSION)

$(SBOM):
	GOBIN=$(abspath $(@D)) $(GO) install github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@$(SBOM_VERSION)

.NOTPARALLEL:
.PHONY: $(shell awk -F : '/^[a-z0-9-]+:/ { print $$1 }' $(MAKEFILE_LIST))
