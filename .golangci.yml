version: "2"

run:
  build-tags: [containers, e2e, long, screenshots]

linters:
  default: standard
  enable: [unconvert]
  settings:
    staticcheck:
      # The QF checks are an editor's refactorings, not findings. Staticcheck itself disables these ST checks.
      checks: [all, -QF*, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022]
  exclusions:
    presets: [std-error-handling]
    rules:
      # A test asserts on the effect of its setup calls.
      - path: _test\.go
        linters: [errcheck]

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
