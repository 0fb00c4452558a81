#!/bin/sh
# publish.sh TAG DIRECTORY APT_URL: attaches the artifacts of `npm run release` to a GitHub release. Run it again after a failure.
set -eu
tag=$1 apt=${3%/}
cd "$2"
if [ ! -f TESTED.txt ]; then
  echo "$2 has no TESTED.txt, so it is not from 'npm run release'." >&2
  exit 1
fi
sha256sum --check --quiet SHA256SUMS

notes=$(mktemp)
trap 'rm -f "$notes"' EXIT
{
  cat <<EOT
\`\`\`sh
curl -fo /usr/share/keyrings/arctic.asc $apt/arctic.asc
echo 'deb [signed-by=/usr/share/keyrings/arctic.asc] $apt stable main' >/etc/apt/sources.list.d/arctic.list
apt update && apt install arctic
\`\`\`

EOT
  sed "s,](ops/,]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$tag/ops/,g" NOTES.md
} >"$notes"

# A draft stays hidden until it has all its files.
gh release view "$tag" >/dev/null 2>&1 || gh release create "$tag" --draft --verify-tag --title "Arctic ${tag#v}"
cut -c 67- SHA256SUMS | xargs gh release upload "$tag" --clobber SHA256SUMS SHA256SUMS.asc apt/arctic.asc
gh release edit "$tag" --draft=false --notes-file "$notes"
