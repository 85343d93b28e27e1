name: ci
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  test:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04 # it packages etcd 3.4, the reference for the v2 API
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: lint, targets: lint}
          - {name: unit, targets: test TEST_PARTS=test-unit}
          - {name: clusters, targets: test TEST_PARTS=test-clusters}
          - {name: lab, targets: test TEST_PARTS='test-chaos-short test-lab test-manual'}
          - {name: readme, targets: test-readme}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # lint and some tests compare with released commits
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.mod
          cache: false # its one key would be shared by jobs that compile different packages
      - uses: actions/cache@v6
        with:
          path: |
            ~/go/pkg/mod
            ~/.cache/go-build
            ~/.cache/golangci-lint
            .cache/api*
            .cache/golangci-lint-*
            .cache/released-*
          key: ${{ matrix.name }}-${{ hashFiles('**/go.sum', 'Makefile', '.ci/*.mk') }}
          restore-keys: ${{ matrix.name }}-
      - if: matrix.name == 'lab' || matrix.name == 'readme'
        run: sudo apt-get install -y debian-archive-keyring
      - name: Allow the user namespace in which the drill mounts disks
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run ${{ matrix.targets }}
