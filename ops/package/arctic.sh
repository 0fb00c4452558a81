#!/bin/sh
# Runs Arctic with the Node.js of its package.
self=$(command -p readlink -f "$0")
root=${self%/bin/*}
for file in runtime/node dist/cli/main.js package.json; do
  if [ ! -s "$root/$file" ]; then
    echo "Error: this installation of Arctic is broken: $root/$file is missing. Install the package again." >&2
    exit 3
  fi
done
# Node needs libatomic, which a minimal system lacks.
export LD_LIBRARY_PATH="$root/runtime${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"
exec "$root/runtime/node" -- "$root/dist/cli/main.js" "$@"
