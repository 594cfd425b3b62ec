# actionlint checks this workflow as part of `npm run lint`. No hosted runner has run it yet.
name: Search

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  search:
    name: npm run search
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    # The chaos test mounts a file system and creates network namespaces.
    container:
      image: python:3.15-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          package-manager-cache: false
      - name: Prepare the container
        run: |
          apt-get update -qq
          apt-get install -qq -y --no-install-recommends iproute2
      - run: npm ci
      - run: npm run search -- --minutes 120
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failures
          path: |
            build/search/failures/
            test/fuzz/kept/
