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
    # The fault tests need namespaces, FUSE and loop devices, which only a privileged container has.
    container:
      image: golang:1.27-bookworm
      options: --init --privileged
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v7
      with:
        fetch-depth: 0 # a test fetches this repository as a Go module
        persist-credentials: false
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    # The scripts install Helm, ruff, mdBook and the Python environments with it.
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
        generate-run-shell: false
    - name: Trust the checkout, which another user owns
      run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
    - run: .ci/run
