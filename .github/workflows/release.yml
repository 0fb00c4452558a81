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
  # This job never sees the signing key.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: node:26-bookworm
      # Test machines mount overlays, which need another file system than the container's own.
      options: --privileged --init --volume /tmp --volume /var/cache/arctic-lab
    env:
      DEBIAN_MIRROR_BULLSEYE: ${{ vars.DEBIAN_MIRROR_BULLSEYE }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # A re-run continues its last attempt. The first attempt starts from the soak's record, which TESTED.txt quotes.
      # A tag reads only its own caches and those of the default branch. A pull request can write to neither, as long as no
      # workflow runs its code on pull_request_target or workflow_run.
      - uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ${{ env.ARCTIC_CACHE }}/results.jsonl
          key: release-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: |
            release-${{ github.run_id }}-
            soak-
      - run: npm run release -- --gather "--tag=$GITHUB_REF_NAME"
        # Ends before the job does, so that the results are saved.
        timeout-minutes: 330
      - uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        if: always()
        with:
          path: ${{ env.ARCTIC_CACHE }}/results.jsonl
          key: release-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: results
          path: ${{ env.ARCTIC_CACHE }}/results.jsonl
          if-no-files-found: error
          overwrite: true

  # This job runs no test. It restores no cache either, because the archive of a cache can overwrite any file.
  build:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    environment: release
    container:
      image: node:26-bookworm
      options: --privileged --init
    env:
      DEBIAN_MIRROR_BULLSEYE: ${{ vars.DEBIAN_MIRROR_BULLSEYE }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: node ops/setup/prepare.mjs package
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: results
          path: .lab/results
      - run: ops/release/build.sh "$GITHUB_REF_NAME" .lab/results/results.jsonl
        env:
          SIGNING_SECRET_KEY: ${{ secrets.SIGNING_SECRET_KEY }}
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: build
          path: build
          overwrite: true

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      id-token: write
      pages: write
    environment:
      name: github-pages
      url: ${{ steps.apt.outputs.page_url }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: build
          path: build
      - uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
        with:
          name: apt-${{ github.run_attempt }}
          path: build/apt
      - uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0
        id: apt
        with:
          artifact_name: apt-${{ github.run_attempt }}
      - run: ops/release/publish.sh "$GITHUB_REF_NAME" build "$APT_URL"
        env:
          APT_URL: ${{ steps.apt.outputs.page_url }}
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
