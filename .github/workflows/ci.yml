# All checks are in .ci/run. This file only gives it four machines.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    strategy:
      fail-fast: false
      matrix:
        job: [basics, race, faults, compatibility] # job_of in .ci/run gives each section its job
    env:
      CI_JOB: ${{ matrix.job }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      # The script installs Debian's packages. Its tests mount file systems, and create namespaces.
      image: node:20-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the tests build the last release from its commit
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version: '1.26.x' # go.mod names the first release of that series, which has known vulnerabilities
          check-latest: true
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
