# The tools and programs that other targets fetch. Tools are no part of the product: they stay out of go.mod.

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

KUBERNETES ?= .cache/kubernetes-1.34.3
.cache/kubernetes-%:
	micromamba create -y -p $(abspath $@) --override-channels -c conda-forge kubernetes-server=$* kubernetes-client=$*

# The last release. lint compares the Go API with it, and test-upgrade starts from it.
RELEASED := 6a657f5514182d9b7127f1f2a97c8f40cd17bcd1
RELEASED_PROGRAMS ?= .cache/released-$(RELEASED)
.cache/released-%:
	rm -rf $@.source && mkdir -p $@.source
	git archive $* | tar -x -C $@.source
	cd $@.source && $(GO) build -buildvcs=false -ldflags '$(LDFLAGS)' -o bin/ $(PROGRAMS:%=./cmd/%)
	mv $@.source/bin $@ && rm -rf $@.source

APIDIFF_VERSION := v0.0.0-20261211212107-2c960c75c82f
APIDIFF := .cache/apidiff-$(APIDIFF_VERSION)/apidiff
$(APIDIFF):
	GOBIN=$(abspath $(@D)) $(GO) install golang.org/x/exp/cmd/apidiff@$(APIDIFF_VERSION)

LINT_VERSION := v2.16.0
LINT := .cache/golangci-lint-$(LINT_VERSION)/golangci-lint
$(LINT):
	GOBIN=$(abspath $(@D)) $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT_VERSION)

NFPM_VERSION := v2.49.1
NFPM := .cache/nfpm-$(NFPM_VERSION)/nfpm
$(NFPM):
	GOBIN=$(abspath $(@D)) $(GO) install github.com/goreleaser/nfpm/v2/cmd/nfpm@$(NFPM_VERSION)

SBOM_VERSION := v1.10.0
SBOM := .cache/cyclonedx-gomod-$(SBOM_VERSION)/cyclonedx-gomod
$(SBOM):
	GOBIN=$(abspath $(@D)) $(GO) install github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@$(SBOM_VERSION)
