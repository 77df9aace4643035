#!/usr/bin/env bash
# Builds the images of the test node as archives in KUBE_TOOLS/images, after install.sh. No image registry is needed.
#
#   bash test/e2e/kubernetes/node/images.sh            localhost/millrace:checkout and :released, and what they need
#   bash test/e2e/kubernetes/node/images.sh TAG DIR    localhost/millrace:TAG from another checkout
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/common.sh"
claim_tools
# buildah's mounts end with this script.
[ -n "${HAS_OWN_MOUNTS:-}" ] || HAS_OWN_MOUNTS=yes exec unshare --mount bash "$0" "$@"
repository=$(cd "$here/../../../.." && pwd)
released=$(sed -n "s/^  [0-9]*: '\([0-9a-f]*\)',$/\1/p" "$repository/test/support/previous-release.ts" | tail -n 1)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
mkdir -p "$TOOLS/images"

buildah() { command buildah --root "$TOOLS/buildah" --runroot "$TOOLS/buildah-run" --storage-driver overlay "$@"; }

# save <image> <name of the archive>
save() {
  local draft=$TOOLS/images/$2.draft
  rm -f "$draft"
  buildah push --quiet "$1" "docker-archive:$draft:$1"
  chmod a+r "$draft"
  mv "$draft" "$TOOLS/images/$2.tar"
}

# The first process of each pod, which only holds its namespaces.
build_pause() {
  local container
  gcc -static -Os -x c -o "$scratch/pause" - <<'C'
#include <signal.h>
#include <unistd.h>
static void stop(int signal_number) { _exit(0); }
int main(void) {
  signal(SIGTERM, stop);
  signal(SIGCHLD, SIG_IGN);
  for (;;) pause();
}
C
  container=$(buildah from scratch)
  buildah copy --quiet "$container" "$scratch/pause" /pause
  buildah config --entrypoint '["/pause"]' "$container"
  buildah commit --quiet --rm "$container" localhost/pause:1
  save localhost/pause:1 pause
}

# cache_packages <checkout> <cache>
cache_packages() {
  local directory
  directory=$(mktemp -d -p "$scratch")
  cp "$1"/package{,-lock}.json "$directory"
  (cd "$directory" && PATH=$TOOLS/nodejs/bin:$PATH npm ci --ignore-scripts --no-audit --no-fund --no-update-notifier --silent --cache "$2")
}

# Stands in for the Dockerfile's base image. It holds npm's cache, because Docker builds on the node, which has no route out.
build_base() {
  local container root
  container=$(buildah from scratch)
  root=$(buildah mount "$container")
  cp --archive "$TOOLS/root/." "$root"
  rm -rf "${root:?}"/{var/cache/apt/archives/*.deb,var/lib/apt/lists/*,usr/share/{doc,locale,man},dev/*}
  chroot "$root" useradd --uid 1000 --create-home node
  mkdir -p "$root/opt/node/etc"
  cp --archive "$TOOLS"/nodejs/{bin,lib} "$root/opt/node/"
  ln -s /opt/node/bin/{node,npm,npx} "$root/usr/local/bin/"
  printf '%s\n' offline=true audit=false fund=false update-notifier=false >"$root/opt/node/etc/npmrc"
  cache_packages "$repository" "$root/home/node/.npm"
  cmp -s {"$repository","$scratch/released"}/package-lock.json || cache_packages "$scratch/released" "$root/home/node/.npm"
  chown -R 1000:1000 "$root/home/node"
  buildah config --env PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$container"
  buildah commit --quiet --rm --disable-compression "$container" localhost/base:1
  save localhost/base:1 base
}

# build_millrace <tag> <checkout> <commit>
build_millrace() {
  (cd "$2" && buildah bud --quiet --layers --isolation chroot --pull-never --format docker \
    --ignorefile deploy/docker/Dockerfile.dockerignore --build-arg NODE_IMAGE=localhost/base:1 --build-arg "BUILD_COMMIT=$3" \
    --file deploy/docker/Dockerfile --tag "localhost/millrace:$1" .)
  save "localhost/millrace:$1" "millrace-$1"
}

# The node's own `millrace` command is that of the image.
extract_package() {
  local container
  container=$(buildah from --pull-never localhost/millrace:checkout)
  rm -rf "$TOOLS/package"
  cp --archive "$(buildah mount "$container")/opt/millrace" "$TOOLS/package"
  buildah rm "$container" >/dev/null
}

# once <archive> <key> <command...>: runs the command unless it has made the archive for the same key.
once() {
  local archive=$TOOLS/images/$1
  if [ -f "$archive.tar" ] && [ "$(cat "$archive.key" 2>/dev/null)" = "$2" ]; then return; fi
  "${@:3}"
  echo "$2" >"$archive.key"
}

if [ $# -gt 0 ]; then
  [ $# -eq 2 ] || fail 'Cannot build an image: expected a tag and a checkout, or no arguments'
  build_millrace "$1" "$2" "$(git -C "$2" rev-parse --short HEAD)"
  exit
fi

mkdir "$scratch/released"
git -C "$repository" archive "$released" | tar -x -C "$scratch/released"
once pause "$(declare -f build_pause | sha256sum)" build_pause
once base "$({ declare -f build_base && cat "$TOOLS"/{root,nodejs}.done {"$repository","$scratch/released"}/package-lock.json; } | sha256sum)" build_base
build_millrace checkout "$repository" "$(git -C "$repository" rev-parse --short HEAD)"
extract_package
once millrace-released "$released $(cat "$TOOLS/images/base.key")" build_millrace released "$scratch/released" "$released"
# An interrupted build leaves a container, which holds its image.
buildah rm --all >/dev/null
buildah rmi --prune >/dev/null
