#!/usr/bin/env bash
# Builds the drivers of the Go clients.
#
#   bash test/compat/go/build.sh <output directory>
set -euo pipefail
mkdir -p "$1"
output=$(cd "$1" && pwd)
cd "$(dirname "${BASH_SOURCE[0]}")"

go build -trimpath -buildvcs=false -o "$output/" ./franz ./kafkago ./registry ./sarama
# sarama-1.43.mod pins the same versions as go.mod except for Sarama, so the other packages compile once.
go build -trimpath -buildvcs=false -modfile sarama-1.43.mod -o "$output/sarama-1.43" ./sarama
