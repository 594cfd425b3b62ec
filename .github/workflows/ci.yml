# actionlint checks this workflow as part of `npm run lint`. No hosted runner has run it yet.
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
  test:
    name: npm test (Node ${{ matrix.node }})
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        node: [20, 22, 24, 26]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm ci
      - run: npm test

  # The matrix of the gate comes from .ci/run, so a new step needs no change here.
  list:
    name: List the gate's steps
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          names=$(.ci/run --list | jq --raw-input --null-input --compact-output '[inputs]')
          echo "names=$names" >> "$GITHUB_OUTPUT"

  gate:
    name: .ci/run ${{ matrix.step }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The gate installs Debian's packages as root. Its tests mount file systems and create network namespaces.
    container:
      image: python:3.15-bookworm
      options: --init --privileged
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.names) }}
    steps:
      # Some tests build the earlier releases from the history.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          package-manager-cache: false
      - uses: actions/setup-go@v6
        with:
          go-version: '1.27'
          cache: false
      # Debian's GCC and Rust are too old, so the tests of the C and Rust clients would skip.
      - uses: dtolnay/rust-toolchain@master
        with:
          toolchain: '1.100'
      - uses: mamba-org/setup-micromamba@v2
        with:
          environment-name: gcc
          create-args: gcc=16
          init-shell: none
      - name: Prepare the container
        run: |
          git config --system --add safe.directory '*'
          apt-get update -qq
          echo "$MAMBA_ROOT_PREFIX/envs/gcc/bin" >> "$GITHUB_PATH"
      - run: .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}
