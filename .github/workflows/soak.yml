name: Soak

on:
  schedule:
    - cron: '43 0 * * *'
  workflow_dispatch:
    inputs:
      minutes:
        description: Minutes to search, at most 270
        type: number
        default: 240

permissions:
  contents: read

# Each run continues the record of the one before it.
concurrency: soak

env:
  ARCTIC_CACHE: /var/cache/arctic-lab

jobs:
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: node:26-bookworm
      # Test machines mount overlays, which need another file system than the container's own.
      options: --privileged --init --volume /tmp --volume /var/cache/arctic-lab
    env:
      DEBIAN_MIRROR_BULLSEYE: ${{ vars.DEBIAN_MIRROR_BULLSEYE }}
      MINUTES: ${{ inputs.minutes || 240 }}
    steps:
      # The rest of the job's time is for the build, and for the tests that are running when the minutes end.
      - name: Check the minutes
        run: |
          [ "$MINUTES" -ge 1 ] && [ "$MINUTES" -le 270 ] && exit
          echo 'The minutes must be a whole number from 1 to 270.' >&2
          exit 1
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # The record tells which tests have waited longest. A cache cannot change, so each run saves a new one.
      - uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        id: record
        with:
          path: ${{ env.ARCTIC_CACHE }}/results.jsonl
          key: soak-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: soak-
      - run: npm run soak -- "--minutes=$MINUTES"
        # Ends before the job does, so that the record is saved.
        timeout-minutes: 340
      - uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        if: always() && steps.record.outcome == 'success'
        with:
          path: ${{ env.ARCTIC_CACHE }}/results.jsonl
          key: soak-${{ github.run_id }}-${{ github.run_attempt }}
      - name: Collect the new cases
        if: failure() && steps.record.outcome == 'success'
        run: mkdir -p .lab && git diff -- ops/test/cases.txt >.lab/cases.diff
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: failure() && steps.record.outcome == 'success'
        with:
          name: failures-${{ github.run_attempt }}
          include-hidden-files: true
          path: |
            .lab/cases.diff
            .lab/cluster-*
            .lab/simulated-*
