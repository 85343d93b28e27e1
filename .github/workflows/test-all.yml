# The parts of `make test-all`, each on a machine of its own: together they take longer than a job may.
name: test-all
on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  targets:
    runs-on: ubuntu-24.04
    outputs:
      list: ${{ steps.list.outputs.list }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: echo "list=$(make list-test-all | jq -Rc 'split(" ")')" >>"$GITHUB_OUTPUT"
  test:
    needs: targets
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    env: # new random cases each week, and the same ones when a job is run again
      MUSTER_TEST_SEED: ${{ github.run_id }}
      FIRST_SEED: ${{ github.run_id }}
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(needs.targets.outputs.list) }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # test-upgrade builds the last release
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x # as for a release
          check-latest: true
      - if: matrix.target == 'test-clients' || matrix.target == 'test-findings' || matrix.target == 'test-year' || matrix.target == 'test-backup' || matrix.target == 'test-runaway' || matrix.target == 'test-slow-member' || matrix.target == 'test-partial-restore' || matrix.target == 'test-kubeadm' || matrix.target == 'test-life' || matrix.target == 'test-blind' || matrix.target == 'test-client-network' || matrix.target == 'test-networks' || matrix.target == 'test-adoption'
        uses: mamba-org/setup-micromamba@v3
      - if: matrix.target == 'test-clients'
        uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: sudo apt-get install -y debian-archive-keyring
      - name: Allow the user namespace in which the drill mounts disks
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - if: matrix.target != 'test-kubeadm' && matrix.target != 'test-life' && matrix.target != 'test-blind' && matrix.target != 'test-client-network' && matrix.target != 'test-networks' && matrix.target != 'test-adoption' && matrix.target != 'test-hosts'
        run: make setup ${{ matrix.target }}
      - if: matrix.target == 'test-kubeadm' || matrix.target == 'test-life' || matrix.target == 'test-blind' || matrix.target == 'test-client-network' || matrix.target == 'test-networks' || matrix.target == 'test-adoption' || matrix.target == 'test-hosts'
        run: sudo --preserve-env env "PATH=$PATH" make ${{ matrix.target }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: logs-${{ matrix.target }}
          path: |
            .cache/drill
            .cache/life
          include-hidden-files: true
          if-no-files-found: ignore
