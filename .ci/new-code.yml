# These rules hold for the lines that have changed since a commit. Do not move that commit forward.
version: "2"
linters:
  default: none
  enable: [gocognit, lll, nestif]
  settings:
    gocognit:
      min-complexity: 30
    lll:
      line-length: 140
    nestif:
      min-complexity: 5
issues:
  new-from-rev: db3f85392e26493d66885bc249c700594ab5ba85
  max-issues-per-linter: 0
  max-same-issues: 0
run:
  relative-path-mode: wd
