name: govulncheck

# Vulnerabilities are also published while the code stays the same, so this runs every week too.
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 5 * * 1'

permissions:
  contents: read

env:
  GOWORK: 'off' # go.work is for editors

jobs:
  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: stable # go.work names a release without the standard library's later fixes
          check-latest: true
          cache-dependency-path: '**/go.sum'
      - run: go install golang.org/x/vuln/cmd/govulncheck@latest
      - name: Check each published module
        run: |
          source scripts/lib.sh
          for module in $(published_modules); do
            step "$module" govulncheck ./...
          done
          summarize_steps
