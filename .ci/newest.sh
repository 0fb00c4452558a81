#!/bin/sh
# Runs the demo and the tests on a host with newer programs than those of .ci/run, so that a changed default shows early.
# The formatters and linters are left out, because Debian 12's versions decide.
set -u
cd "$(dirname "$0")/.." || exit 1
export CI=true
echo "$(sed -n 's/^PRETTY_NAME=//p' /etc/os-release), Node $(node --version), npm $(npm --version)"

status=0
npm run demo </dev/null || status=1
npm test -- test </dev/null || status=1
npm run test:long -- test/e2e/package/npm.long </dev/null || status=1
exit "$status"
