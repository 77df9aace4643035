#!/usr/bin/env bash
# Runs a command on another version of Node, which is installed into the temporary directory unless it is the current one.
#
#   bash scripts/with-node.sh image npm run bench   the version of deploy/docker/Dockerfile
#   bash scripts/with-node.sh oldest npm test       the version in `engines` of package.json
#   bash scripts/with-node.sh 26.4 npm test         any other, or `newest`
#   bash scripts/with-node.sh --version image       only prints the version
#
# Node comes from conda-forge if micromamba, mamba or conda is installed, and otherwise from npm.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)

version_of() {
  case $1 in
    image) sed -n 's/^ARG NODE_IMAGE=node:\([0-9][0-9.]*\).*/\1/p' "$root/deploy/docker/Dockerfile" ;;
    oldest) sed -n 's/^ *"node": ">=\([0-9.]*\).*/\1/p' "$root/package.json" ;;
    *) echo "$1" ;;
  esac
}

is_version() {
  local found
  found=$("$1" --version 2>/dev/null) && [[ $version = newest || $found. = "v$version".* ]]
}

install_from_conda() {
  local manager package="nodejs=$version"
  manager=$(command -v micromamba || command -v mamba || command -v conda) || return 1
  [ "$version" != newest ] || package=nodejs
  timeout 300 "$manager" create --yes --quiet --prefix "$home/conda" --override-channels --channel conda-forge "$package" &&
    ln -sf "$home/conda/bin/node" "$home/bin/node"
}

install_from_npm() {
  local package
  package="node-$(node -p '`${process.platform}-${process.arch}`')"
  package=${package/darwin-arm64/bin-darwin-arm64}
  npm install --prefix "$home/npm" --no-save --ignore-scripts --silent "$package@${version/newest/latest}" &&
    ln -sf "$home/npm/node_modules/$package/bin/node" "$home/bin/node"
}

if [ "${1:-}" = --version ]; then
  version_of "${2:-image}"
  exit
fi
version=$(version_of "${1:-}")
if [[ $# -lt 2 || ! $version =~ ^(newest|[0-9]+(\.[0-9]+){0,2})$ ]]; then
  echo 'Cannot choose a Node: expected image, oldest, newest or a version, and then a command' >&2
  exit 2
fi
if [ "$version" != newest ] && is_version node; then exec "${@:2}"; fi

cache="${TMPDIR:-/tmp}/millrace-node-$(id -u)"
home="$cache/$version"
mkdir -p "$cache"
if [ -L "$cache" ] || [ ! -O "$cache" ]; then
  echo "Cannot keep Node in $cache: another user owns it. Remove it, or set TMPDIR" >&2
  exit 1
fi
if [ "$version" = newest ] || ! is_version "$home/bin/node"; then
  rm -rf "$home"
  # Only `node` goes on PATH: conda's folder also has programs such as openssl.
  mkdir -p "$home/bin"
  if ! { { install_from_conda || install_from_npm; } >"$home/install.log" 2>&1 && is_version "$home/bin/node"; }; then
    echo "Cannot install Node $version: see $home/install.log" >&2
    exit 1
  fi
fi
PATH="$home/bin:$PATH" exec "${@:2}"
