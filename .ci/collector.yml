# No error of a reading may be dropped in provision/internal/collector, not even into a blank.
version: "2"
linters:
  default: none
  enable: [errcheck]
  settings:
    errcheck:
      check-blank: true
      exclude-functions: ["(io.Closer).Close"]
run:
  tests: false
