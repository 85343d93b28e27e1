name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
  id-token: write # signs the attestation
  attestations: write
jobs:
  test:
    uses: ./.github/workflows/ci.yml
    permissions:
      contents: read
  dist:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x # go.mod names the oldest release that compiles, which lacks security fixes
          check-latest: true
          cache: false
      - name: Compare the tag with the version in the source
        run: test "$GITHUB_REF_NAME" = "v$(make version)"
      - run: make vulnerabilities
      - run: make dist
      - uses: actions/attest-build-provenance@v4
        with:
          subject-path: dist/*
      - name: Create a draft with the archives, packages, image and SHA256SUMS
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See docs/upgrading.md before you upgrade." dist/*
        env:
          GH_TOKEN: ${{ github.token }}
