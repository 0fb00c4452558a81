name: Weekly

on:
  schedule:
    - cron: '17 4 * * 1'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  newest:
    strategy:
      fail-fast: false
      matrix:
        include:
          - image: node:latest
            install: npm install --global npm@latest
          - image: debian:testing
            install: apt-get update && apt-get install -y --no-install-recommends ca-certificates git libnode-dev nodejs npm
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: ${{ matrix.image }}
      options: --privileged --init
    steps:
      - run: ${{ matrix.install }}
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/newest.sh
