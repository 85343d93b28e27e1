version: "2"
linters:
  default: none
  enable:
    - asciicheck
    - bidichk
    - bodyclose
    - copyloopvar
    - depguard
    - durationcheck
    - errcheck
    - errorlint
    - forbidigo
    - gochecknoinits
    - gocognit
    - govet
    - ineffassign
    - lll
    - makezero
    - misspell
    - nestif
    - nilerr
    - nolintlint
    - revive
    - rowserrcheck
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    depguard:
      rules:
        logging:
          files: ["$all"]
          deny:
            - pkg: log$
              desc: log through an injected *slog.Logger
    errcheck:
      check-type-assertions: false
      check-blank: true
      exclude-functions:
        - (io.Closer).Close
        - (*os.File).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^os\.Exit$
          msg: only main exits; return an error
        - pattern: ^log\.(Fatal|Panic).*$
          msg: return an error
        - pattern: ^time\.Sleep$
          msg: poll with a deadline, or wait on a timer and the context
        - pattern: ^(syscall|unix)\.Kill$
          msg: a process ID may be 0; use testenv.Signal
    # .ci/lint applies these three only to new code.
    gocognit:
      min-complexity: 30
    lll:
      line-length: 140
    nestif:
      min-complexity: 5
    # go vet runs the other analyzers.
    govet:
      disable-all: true
      enable: [atomicalign, deepequalerrors, findcall, httpmux, nilness, reflectvaluecompare, sortslice, unusedwrite]
    nolintlint:
      require-explanation: true
      require-specific: true
      allow-unused: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: error-return
        - name: error-strings
        - name: error-naming
        - name: exported
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: unreachable-code
        - name: var-declaration
    staticcheck:
      checks: [all, -ST1000, -ST1005, -ST1011, -QF*]
  exclusions:
    rules:
      - path: ^cmd/[^/]+/main\.go$
        linters: [forbidigo]
      # Only the collector must not drop the error of a reading even into a blank.
      - path-except: ^provision/internal/collector/
        source: (^|\W)_(, .*| ):?=
        linters: [errcheck]
      - path: _test\.go$
        linters: [errcheck, misspell, errorlint, depguard]
      # A test binary that doubles as the program under test has its own end.
      - path: _test\.go$
        linters: [forbidigo]
        text: only main exits
      # Only tests are checked, and they may signal themselves and the processes that they have started.
      - path-except: _test\.go$
        text: use testenv.Signal
      - source: Kill\((-?\w+\.Process\.Pid|os\.Getpid\(\)),
        text: use testenv.Signal
      # A comment behind a constant documents it too.
      - linters: [revive]
        text: exported const .* should have comment \(or a comment on this block\)
      # Users have keys and backups for the types of recipient that age has deprecated.
      - linters: [staticcheck]
        text: 'SA1019: filippo.io/age.* not post-quantum'
formatters:
  enable: [gofmt, goimports]
  settings:
    goimports:
      local-prefixes: [muster]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
  uniq-by-line: false
