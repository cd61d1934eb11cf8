name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    # .ci/run installs its other tools from Debian's packages, which requires root.
    container:
      image: golang:1.26-bookworm
      options: --init
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # a test fetches this repository as a Go module
        persist-credentials: false
    - uses: actions/setup-node@v4
      with:
        node-version: 20
    - name: Trust the checkout, which another user owns
      run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
    - run: .ci/run
