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

# The modules beside the product's own. Only lint and its own targets compile the one that needs Kubernetes.
TESTED_MODULES := kvserver/test/chaos kvserver/test/benchmark kvserver/test/conformance
MODULES := $(TESTED_MODULES) provision/test/controlplane/kubernetes

# The servers that tests start themselves: etcd 3.4 for version 2 of the API, Prometheus for the alerts, a KDC and Dropbear for logins.
REFERENCES := etcd:etcd-server prometheus:prometheus krb5kdc:krb5-kdc kadmin.local:krb5-admin-server kinit:krb5-user
REFERENCES += dropbearconvert:dropbear-bin

# The tests of these packages run many clusters at once, so the packages run one after the other.
CLUSTER_PACKAGES := muster/provision/test/simulated/clusters muster/provision/test/simulated/drill muster/cmd/muster/test
SERVER_PACKAGES = $(filter-out muster/kvserver/test/%,$(shell $(GO) list ./kvserver/...)) muster/kvserver/test/answers

TESTFLAGS ?=
# The files of real test hosts belong to root, so they stay outside the checkout.
ROOTFS ?= /var/cache/muster-test
AS_ROOT := $(if $(filter 0,$(shell id -u)),env,sudo --preserve-env env "PATH=$(PATH)")
LAB_TEST = $(GO) test -vet=off -exec '$(AS_ROOT)' -count=1 -v ./provision/test/realhosts/lab -lab.rootfs $(ROOTFS)/lab -lab.programs $(abspath bin)

include .ci/tools.mk .ci/long.mk .ci/bench.mk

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

PREFIX ?= /usr/local
DESTDIR ?=
HOST_ARCHS ?= amd64 arm64
install: build man ## install them with the manual into PREFIX (/usr/local)
	install -d $(addprefix $(DESTDIR)$(PREFIX)/,bin lib/muster share/man/man1 share/man/man5 share/bash-completion/completions share/zsh/site-functions share/fish/vendor_completions.d)
	install -m 755 $(PROGRAMS:%=bin/%) $(DESTDIR)$(PREFIX)/bin
	install -m 644 bin/man/*.1 $(DESTDIR)$(PREFIX)/share/man/man1
	install -m 644 bin/man/*.5 $(DESTDIR)$(PREFIX)/share/man/man5
	.ci/manual $(DESTDIR)$(PREFIX)/share/doc/muster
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

PLATFORMS ?=
# PLATFORMS="linux/amd64 ..." selects the workstations, and HOST_ARCHS the hosts.
dist: $(NFPM) $(SBOM) ## create archives, packages and the image in dist/
	HOST_ARCHS='$(HOST_ARCHS)' NFPM=$(abspath $(NFPM)) SBOM=$(abspath $(SBOM)) .ci/dist $(VERSION) $(PLATFORMS)

VULN_VERSION := v1.11.0
# It needs vuln.go.dev. The workflows run it.
vulnerabilities:
	$(GO) run golang.org/x/vuln/cmd/govulncheck@$(VULN_VERSION) -tags grpcnotrace $(PROGRAMS:%=./cmd/%)

clean: ## remove bin/, dist/ and .cache/
	rm -rf bin dist .cache

##@ Before a commit

CHECK_ONLY ?=
# Nearly all tests of these suites start members, so -short would only compile them.
LONG_SUITES := ^muster/(kvserver/test/[a-z]+|provision/test/(simulated|controlplane)/[a-z]+)$$
# make lint runs go vet, and make test runs the modules of the test tools.
check: ## run the short tests; needs only Go
	@# Nothing is installed for this target, so a missing reference program is no failure, even in CI.
	CI= GOGC=400 $(GO) test -short -vet=off $(TESTFLAGS) $(or $(CHECK_ONLY),$$($(GO) list ./... | grep -vE '$(LONG_SUITES)'))

BASE ?= main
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

# Scripts are found by their first line or their suffix. Embedded ones do not name their shell.
SCRIPTS = $(shell git grep -lE '^.!.*\b(ba)?sh\b' -- ':!*.go' ':!*.md' ':!*.txtar' ':!*.golden' ':!*.tmpl')
SCRIPTS += $(shell git ls-files '*.sh' ':!*/scripts/*')
EMBEDDED = $(shell git ls-files '*/scripts/*.sh')
lint: $(LINT) $(APIDIFF) ## check the released Go API; run go vet, golangci-lint and shellcheck
	.ci/apidiff $(abspath $(APIDIFF)) $(RELEASED)
	$(GO) vet -tags clients,grpcnotrace ./...
	for module in $(MODULES); do $(GO) -C $$module vet -tags grpcnotrace,simulation ./...; done
	.ci/lint $(abspath $(LINT)) clients,grpcnotrace .
	.ci/lint $(abspath $(LINT)) grpcnotrace,simulation $(MODULES)
	examples/lab/require shellcheck:shellcheck
	shellcheck -x -P examples/lab $(sort $(SCRIPTS))
	shellcheck --shell sh $(EMBEDDED)

setup: ## install what the tests need (Debian, root or sudo)
	examples/lab/require git:git systemd-analyze:systemd ss:iproute2 ps:procps ssh:openssh-client \
	  ssh-keygen:openssh-client sshd:openssh-server etcdctl:etcd-client \
	  iptables:iptables openssl:openssl tcsh:tcsh bsd-csh:csh fish:fish \
	  bzip2:bzip2 xz:xz-utils zstd:zstd zip:zip unzip:unzip shellcheck:shellcheck $(REFERENCES)

TEST_PARTS ?= test-unit test-clusters test-chaos-short test-lab test-manual
test: setup ## run setup and the tests of CI, and end with a table
	@.ci/test .cache/test $(TEST_PARTS)

# The one package that test-unit or test-clusters runs.
ONLY :=
# Go's cache of results does not know the programs that a test builds. The helpers that build them read this variable.
test-unit: export MUSTER_TEST_RUN = $(shell date +%s)-$(shell echo $$$$)
test-unit:
	status=0; for module in . $(TESTED_MODULES); do \
	  packages=$$($(GO) -C $$module list ./... | grep -vxF $(CLUSTER_PACKAGES:%=-e %)); \
	  $(if $(ONLY),packages=$$(grep -xF $(ONLY) <<<"$$packages") || continue;) \
	  $(GO) -C $$module test -vet=off -timeout 40m $(TESTFLAGS) $$packages || status=1; \
	done; exit $$status

test-clusters:
	$(GO) test -vet=off -count=1 -p 1 -timeout 80m $(TESTFLAGS) $(or $(ONLY),$(CLUSTER_PACKAGES))

test-chaos-short:
	$(MAKE) chaos CHAOS_TIME=1m CHAOS_SEED=1 CHAOS_RELEASES=
	$(MAKE) simulate SIMULATED_EPISODES=8 CHAOS_SEED=1

test-lab: build $(ROOTFS)/lab
	$(LAB_TEST) -timeout 15m -run 'TestLab|TestFindings' -lab.sample 3 $(TESTFLAGS)

test-manual: build $(ROOTFS)/lab ## run the examples of the manual (a part of make test)
	$(LAB_TEST) -timeout 15m -run TestManual $(TESTFLAGS)

picture: build $(ROOTFS)/lab ## draw the terminal of the README from a run on lab hosts
	$(LAB_TEST) -run TestPicture -lab.picture $(abspath docs/pictures/terminal.svg)

COMMIT ?= HEAD
test-readme: $(ROOTFS)/minimal
	CHECK_ONLY='$(CHECK_ONLY)' .ci/readme $< $(COMMIT)

##@ Before a release (docs/development/testing.md lists the long tests and the measurements)

PARTS ?=
# The seed stays the same until the release, so a part that is repeated after a fix tries the same cases.
test-release: setup ## run a sample of each long test (root, starts Docker); PARTS="A B" selects
	@MUSTER_TEST_SEED=$${MUSTER_TEST_SEED:-$(VERSION)} .ci/release .cache/release $(PARTS)

LONG_TESTS := $(shell awk -F : '/^[a-z0-9-]+:/ { print $$1 }' .ci/long.mk)
test-all: test $(LONG_TESTS) ## run make test and the whole long tests (root; many hours)

# The scheduled workflow makes a job of each.
list-test-all:
	@echo test $(LONG_TESTS)

.NOTPARALLEL:
.PHONY: $(shell awk -F : '/^[a-z0-9-]+:/ { print $$1 }' $(MAKEFILE_LIST))
