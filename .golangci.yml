# https://golangci-lint.run/docs/configuration/file/
version: "2"

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck and unused
  enable:
    - bodyclose
    - copyloopvar
    - durationcheck
    - errorlint
    - lll
    - misspell
    - nolintlint
    - unconvert
    - wastedassign
  settings:
    errorlint:
      # Check only fmt.Errorf. The engine compares errors directly where it must distinguish a sentinel from
      # an error that wraps it, and uses type switches to walk trees of errors.
      asserts: false
      comparison: false
    lll:
      line-length: 120
    misspell:
      locale: US
  exclusions:
    presets:
      - std-error-handling # Close, Flush, Print and the like
    rules:
      # Tests and examples may ignore errors that are not their subject, as in "defer lease.Release(ctx)".
      - path: _test\.go$
        linters: [errcheck]

formatters:
  enable:
    - gofmt

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
