#!/bin/sh
# build.sh TAG RESULTS: checks the record of results that another host has gathered, and signs with the key in SIGNING_SECRET_KEY.
# It runs no test, so no test can read the key.
set -eu
tag=$1 results=$2
if [ -z "${SIGNING_SECRET_KEY:-}" ]; then
  echo "SIGNING_SECRET_KEY is not set. Hosts accept only packages with the key of the last release; see ops/docs/packaging.md." >&2
  exit 1
fi

GNUPGHOME=$(mktemp -d)
export GNUPGHOME
trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
printf '%s\n' "$SIGNING_SECRET_KEY" | gpg --batch --quiet --import
unset SIGNING_SECRET_KEY
SIGNING_KEY=$(gpg --batch --with-colons --list-secret-keys | awk -F: '$1 == "fpr" { print $10; exit }')
export SIGNING_KEY

mkdir -p "$ARCTIC_CACHE"
# Each line of a record begins with its newline, so records can be joined.
cat "$results" >>"$ARCTIC_CACHE/results.jsonl"
npm run --silent release -- --no-tests "--tag=$tag"
