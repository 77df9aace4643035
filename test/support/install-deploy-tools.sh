#!/usr/bin/env bash
# Installs the tools of test/e2e/deploy, MinIO and actionlint into DIRECTORY/bin, which the caller adds to PATH:
#
#   bash test/support/install-deploy-tools.sh DIRECTORY [long]
#
# Prometheus and promtool are unpacked from Debian's package, which needs no root and starts no service. The other
# tools come from conda-forge. A tool that cannot be installed is reported, and its tests are skipped.
#
# `long`, as root, also installs Debian's debootstrap and systemd-container on the machine.
set -uo pipefail
mkdir -p "${1:?Cannot install the tools: no directory was given}/bin" && cd "$1" || exit 1
export PATH="$PWD/bin:$PATH"

has() { command -v "$1" >/dev/null; }

install_prometheus() {
  has apt-get || return 1
  timeout 180 apt-get download -qq prometheus ||
    { timeout 120 apt-get update -qq && timeout 180 apt-get download -qq prometheus; } || return 1
  # Since Debian 13, promtool is a package of its own.
  dpkg-deb -f prometheus_*.deb Depends Recommends | grep -q promtool && timeout 180 apt-get download -qq promtool
  for package in ./*.deb; do dpkg-deb -x "$package" debian; done
  ln -sf "$PWD"/debian/usr/bin/prom* bin/
}

# install_conda <package> <program>...
install_conda() {
  local manager
  manager=$(command -v micromamba || command -v mamba || command -v conda) || return 1
  timeout 240 "$manager" create --yes --quiet --prefix "$PWD/$1" --override-channels --channel conda-forge "$1" &&
    for program in "${@:2}"; do ln -sf "$PWD/$1/bin/$program" bin/; done
}

install_root_tools() {
  has apt-get && [ "$(id -u)" -eq 0 ] && timeout 120 apt-get update -qq &&
    DEBIAN_FRONTEND=noninteractive timeout 600 apt-get install -y -qq --no-install-recommends debootstrap systemd-container
}

conda_tools=(helm docker-compose minio actionlint)
root_tools=()
if [ "${2:-}" = long ]; then root_tools=(debootstrap systemd-nspawn); fi

{
  { has prometheus && has promtool; } || install_prometheus
  has helm || install_conda kubernetes-helm helm
  has docker-compose || install_conda docker-compose docker-compose
  has minio || install_conda minio-server minio
  has actionlint || install_conda actionlint actionlint
  if [ "${2:-}" = long ]; then
    { has debootstrap && has systemd-nspawn; } || install_root_tools
  fi
} >install.log 2>&1

for tool in prometheus promtool; do
  has "$tool" || echo "Cannot install $tool: it needs apt-get and Debian's package; see $PWD/install.log"
done
for tool in "${root_tools[@]}"; do
  has "$tool" || echo "Cannot install $tool: it needs root and apt-get; see $PWD/install.log"
done
for tool in "${conda_tools[@]}"; do
  has "$tool" || echo "Cannot install $tool: it needs micromamba, mamba or conda; see $PWD/install.log"
done
