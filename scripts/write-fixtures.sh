#!/usr/bin/env bash
# Has the releases of the given feature levels write their fixtures into test/golden/releases: `bash scripts/write-fixtures.sh 9`.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

node scripts/build.js modules node
node node_modules/typescript-native/bin/tsc -b test/tsconfig.sim.json
node build/test/support/stored/write-fixtures.js "$@"
