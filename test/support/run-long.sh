#!/usr/bin/env bash
# Installs the tools of the long tests, then runs those tests. Arguments go to vitest.
set -euo pipefail
tools=$(realpath -m "${COMPAT_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/millrace-compat}/deploy")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
bash test/support/install-deploy-tools.sh "$tools" long
PATH="$PATH:$tools/bin" exec npx vitest run --mode built --project long "$@"
