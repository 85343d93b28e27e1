name: ci
on: [push, pull_request]
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # make lint compares the Go API with a released commit
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: .ci/run
