name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

concurrency: release

env:
  ARCTIC_CACHE: /var/cache/arctic-lab

jobs:
  # The whole suite takes longer than one job may. These jobs never see the signing key.
  test:
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4, 5, 6, 7, 8]
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: node:20-bookworm
      # Test machines mount overlays, which need another file system than the container's own.
      options: --privileged --init --volume /tmp --volume /var/cache/arctic-lab
    env:
      DEBIAN_MIRROR_BULLSEYE: ${{ vars.DEBIAN_MIRROR_BULLSEYE }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: npm run release -- --gather "--tag=$GITHUB_REF_NAME" --part=${{ matrix.part }}/${{ strategy.job-total }}
      - uses: actions/upload-artifact@v4
        with:
          name: results-${{ matrix.part }}
          path: ${{ env.ARCTIC_CACHE }}/results.jsonl

  build:
    needs: test
    runs-on: ubuntu-latest
    timeout-minutes: 60
    environment: release
    container:
      image: node:20-bookworm
      options: --privileged --init
    env:
      DEBIAN_MIRROR_BULLSEYE: ${{ vars.DEBIAN_MIRROR_BULLSEYE }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: node ops/setup/prepare.mjs package
      - uses: actions/download-artifact@v4
        with:
          pattern: results-*
          path: .lab/results
      - run: ops/release/build.sh "$GITHUB_REF_NAME" .lab/results
        env:
          SIGNING_SECRET_KEY: ${{ secrets.SIGNING_SECRET_KEY }}
      - uses: actions/upload-artifact@v4
        with:
          name: build
          path: build

  publish:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: write
      id-token: write
      pages: write
    environment:
      name: github-pages
      url: ${{ steps.apt.outputs.page_url }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: build
          path: build
      - uses: actions/upload-pages-artifact@v3
        with:
          name: apt-${{ github.run_attempt }}
          path: build/apt
      - uses: actions/deploy-pages@v4
        id: apt
        with:
          artifact_name: apt-${{ github.run_attempt }}
      - run: ops/release/publish.sh "$GITHUB_REF_NAME" build "$APT_URL"
        env:
          APT_URL: ${{ steps.apt.outputs.page_url }}
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
