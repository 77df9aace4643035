#!/usr/bin/env bash
# Installs the programs of the test node into KUBE_TOOLS, unless they are there. It needs root on Debian 12, and micromamba.
#
#   bash test/e2e/kubernetes/node/install.sh                   Kubernetes, Docker, librdkafka and a minimal Debian
#   bash test/e2e/kubernetes/node/install.sh cert-manager      its controllers, which need Go
#   bash test/e2e/kubernetes/node/install.sh testcontainers    its Kafka module, which needs Maven
#
# Debian's daemons are only unpacked, so none starts. Only buildah and debootstrap are installed on the machine.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
repository=$here/../../../..
. "$here/common.sh"
claim_tools
cd "$TOOLS"

# once <name> [input...]: runs install_NAME into the directory NAME, unless that has succeeded with the same code and inputs.
once() {
  local key
  key=$({ declare -f "install_${1//-/_}" && echo "${@:2}"; } | sha256sum)
  [ "$(cat "$1.done" 2>/dev/null)" != "$key" ] || return 0
  rm -rf --one-file-system "$1" "$1.done"
  # In the background, because a condition would turn `set -e` off within the function.
  "install_${1//-/_}" "${@:2}" >"$1.log" 2>&1 &
  wait $! || fail "Cannot install $1: $(tail -n 5 "$1.log")"
  echo "$key" >"$1.done"
}

from_conda() { micromamba create --yes --quiet --prefix "$TOOLS/$1" --override-channels --channel conda-forge "${@:2}"; }

install_kubernetes() { from_conda kubernetes kubernetes-{server,node,client}=1.34 etcd coredns kubernetes-helm docker-compose; }

install_nodejs() { from_conda nodejs "nodejs=$1"; }

install_debian() {
  mkdir debian && cd debian
  local packages=(containerd runc containernetworking-plugins docker.io tini conntrack iptables
    libip4tc2 libip6tc2 libxtables12 libnetfilter-conntrack3 libnfnetlink0 libnftnl11 libmnl0)
  apt-get download -qq "${packages[@]}" || { apt-get update -qq && apt-get download -qq "${packages[@]}"; }
  for package in ./*.deb; do dpkg-deb -x "$package" . && rm "$package"; done
}

install_python() { python3 -m pip install --quiet --only-binary :all: --python-version "$1" --target python "confluent-kafka==$2"; }

# debootstrap mounts /proc in its target; in a mount namespace, nothing stays mounted after a failure.
install_root() { unshare --mount debootstrap --variant=minbase bookworm root; }

install_cert_manager() {
  cd "$here/../cert-manager"
  # Without optimization, it compiles faster.
  CGO_ENABLED=0 go build -gcflags='all=-N -l -dwarf=false' -o "$TOOLS/cert-manager/controllers" .
  cp "$(go list -m -f '{{.Dir}}' github.com/cert-manager/cert-manager)"/deploy/crds/*.yaml "$TOOLS/cert-manager/"
}

install_testcontainers() {
  mvn -q -B -f "$here/../testcontainers/pom.xml" dependency:copy-dependencies -DoutputDirectory="$TOOLS/testcontainers"
}

case ${1:-} in
  cert-manager | testcontainers) once "$1" "$(cat "$here/../$1"/* | sha256sum)" ;;
  '')
    if ! { command -v buildah && command -v debootstrap; } >/dev/null; then
      apt-get update -qq
      DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends buildah debootstrap
    fi
    once root &
    root=$!
    {
      once debian
      once python "$(/usr/bin/python3 -c 'import platform; print(platform.python_version())')" \
        "$(sed -n 's/^confluent-kafka.*==//p' "$repository/test/compat/drivers/requirements.txt")"
    } &
    others=$!
    once nodejs "$(bash "$repository/scripts/with-node.sh" --version image)"
    once kubernetes
    wait "$root"
    wait "$others"
    ;;
  *) fail "Cannot install '$1': expected cert-manager, testcontainers or no argument" ;;
esac
