# Measurements. Each needs a row in docs/development/testing.md.

HOSTS ?= 50,125,250,500
INVENTORIES ?= 10,25,50,100
test-fleet:
	$(GO) test -count=1 -timeout 3h -v -run 'TestFleet$$' ./cmd/muster/test -hosts $(HOSTS) -inventories $(INVENTORIES) $(TESTFLAGS)

test-memory:
	$(GO) test -count=1 -v -timeout 30m -run 'TestMeasure|TestLimits' ./kvserver/test/overload -overload.measure $(TESTFLAGS)

BENCHFLAGS ?=
ROWS ?=
# Only a whole run writes the manual.
bench: installer = $(if $(ROWS)$(BENCHFLAGS),$(findstring installer,$(ROWS)),installer)
bench: build $(RELEASED_PROGRAMS) $(ROOTFS)/lab ## measure etcd, the last release and this checkout (root); ROWS=TEXT selects
	examples/lab/require ip:iproute2 iptables:iptables etcd:etcd-server strace:strace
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

NODES ?= 1000
bench-kubernetes:
	examples/lab/require ssh-keygen:openssh-client
	cd provision/test/controlplane/kubernetes && $(GO) test -count=1 -timeout 6h -v -run TestSimulatedNodes . -without-stacked -simulated-nodes $(NODES) $(TESTFLAGS)

bench-top:
	$(GO) test -count=1 -v -timeout 30m -run TestMeasureTop ./cmd/muster/test -top.keys 1000000 $(TESTFLAGS)

BENCH ?= .
bench-functions:
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem ./...

bench-provision: build $(RELEASED_PROGRAMS) $(ROOTFS)/lab
	examples/lab/require ansible-playbook:ansible openssl:openssl
	$(LAB_TEST) -timeout 3h -run TestProvisionSpeed -lab.released $(abspath $(RELEASED_PROGRAMS)) $(BENCHFLAGS)

bench-upload: build $(RELEASED_PROGRAMS) $(ROOTFS)/lab
	$(LAB_TEST) -timeout 3h -run TestUploadSpeed -lab.released $(abspath $(RELEASED_PROGRAMS)) $(BENCHFLAGS)
