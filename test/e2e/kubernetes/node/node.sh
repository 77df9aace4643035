#!/usr/bin/env bash
# A machine for tests, with Kubernetes or Docker Engine, after install.sh and images.sh:
#
#   node.sh up PART...                 starts it, or adds parts: kubernetes, cert-manager, docker
#   node.sh run COMMAND...             runs a command on it, in the current directory if it may read that
#   node.sh outside COMMAND...         the same from a neighbour that reaches only node ports and load balancers, and no DNS
#   node.sh load [TAG]                 gives Kubernetes an image that images.sh has built since
#   node.sh down                       ends all its processes, and deletes what it wrote
#   node.sh with PART... -- COMMAND... starts it, runs a command on this machine, and ends it
#
# It has its own user, mount, network, PID, UTS, IPC and cgroup namespaces, no route out, and no right to change a global sysctl.
# Its API server and kubelet are hardly protected, which is acceptable only because nothing outside can reach them.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
. "$here/common.sh"
claim_tools
CGROUP=millrace-node

# After a reboot, the file may name another process.
is_running() { [ -s "$STATE/init.pid" ] && grep -qs "/$CGROUP" "/proc/$(<"$STATE/init.pid")/cgroup"; }

# One in each hierarchy, below the caller's own, so that the caller's limits still apply.
create_cgroups() {
  local name path group
  while IFS=: read -r _ name path; do
    name=${name#name=}
    group=/sys/fs/cgroup/${name:-unified}${path%/}/$CGROUP
    mkdir "$group"
    echo "$group" >>"$STATE/cgroups"
    case ,$name, in
      *,cpuset,*) for file in cpuset.{cpus,mems}; do cat "$group/../$file" >"$group/$file"; done ;;
      # The weight of four processes. By default, the whole node would count as one.
      *,cpu,*) echo 4096 >"$group/cpu.shares" ;;
    esac
    chown -R "$ROOT_ID:$ROOT_ID" "$group"
  done </proc/self/cgroup
}

# join_cgroups <leaf>
join_cgroups() {
  local group
  while read -r group; do echo "$BASHPID" >"$group/$1/cgroup.procs"; done <"$STATE/cgroups"
}

# enter <leaf of the cgroups> <command...>: replaces the calling shell.
enter() {
  is_running || fail "Cannot run $2: the node is down. Start it with 'node.sh up'"
  join_cgroups "$1"
  # shellcheck disable=SC2016
  exec nsenter --target "$(<"$STATE/init.pid")" --all --setuid 0 --setgid 0 -- \
    env -i PATH="$STATE/bin:$TOOLS_PATH" HOME="$STATE/home" KUBECONFIG="$STATE/kubeconfig" KUBE_TOOLS="$TOOLS" PYTHONPATH="$TOOLS/python" \
    sh -c 'cd "$0" 2>/dev/null || cd; exec "$@"' "$PWD" "${@:2}"
}

create() {
  local holder init
  [ -d /sys/fs/cgroup/memory ] || fail 'Cannot start the node: it needs cgroup v1'
  [ -f "$TOOLS/images/pause.tar" ] || fail 'Cannot start the node: it has no images. Run install.sh and images.sh'
  down
  install -d -o "$ROOT_ID" -g "$ROOT_ID" "$STATE"
  : >"$STATE/cgroups"
  create_cgroups
  # The first process only holds the namespaces and reaps orphans.
  (
    join_cgroups .
    exec setsid setpriv --reuid "$ROOT_ID" --regid "$ROOT_ID" --clear-groups \
      unshare --user --mount --net --pid --uts --ipc --cgroup --fork --kill-child "$DEBIAN/usr/bin/tini-static" -- sleep infinity
  ) </dev/null >"$STATE/init.log" 2>&1 &
  holder=$!
  wait_for pgrep --parent "$holder"
  init=$(pgrep --parent "$holder")
  echo "$init" >"$STATE/init.pid"
  for map in uid_map gid_map; do echo "0 $ROOT_ID 65536" >"/proc/$init/$map"; done
  inside . isolate
}

# inside <leaf of the cgroups> <arguments of inside.sh...>. From a copy, because the node may be unable to read the checkout.
inside() {
  local scripts
  scripts=$(mktemp -d -p "$STATE" scripts.XXXX)
  install -m 644 "$here"/{common,inside}.sh "$scripts" && chmod 755 "$scripts"
  (enter "$1" bash "$scripts/inside.sh" "${@:2}")
  rm -r "$scripts"
}

up() {
  is_running || create
  for part in "$@"; do
    [[ $part =~ ^(kubernetes|cert-manager|docker)$ ]] || fail "Cannot start '$part': expected kubernetes, cert-manager or docker"
    [ -e "$STATE/$part.started" ] || inside system "start_${part//-/_}"
    touch "$STATE/$part.started"
  done
}

remove_cgroup() { [ ! -d "$1" ] || find "$1" -depth -type d -exec rmdir {} +; }

# The first process takes every process, mount and interface of the node with it.
down() {
  local group
  [ -d "$STATE" ] || return 0
  if is_running; then kill -KILL "$(<"$STATE/init.pid")"; fi
  while read -r group; do wait_for remove_cgroup "$group"; done <"$STATE/cgroups"
  rm -rf --one-file-system "$STATE"
}

with() {
  local parts=()
  while [ "$1" != -- ]; do parts+=("$1") && shift; done
  ! is_running || fail "Cannot start a new node: one is running. End it with 'node.sh down'"
  trap down EXIT
  trap 'exit 143' TERM INT
  up "${parts[@]}"
  "${@:2}"
}

case ${1:-} in
  up | down | with) "$@" ;;
  run) enter system "${@:2}" ;;
  outside) enter system nsenter --net=/run/netns/outside "${@:2}" ;;
  load) inside system load_image "${2:-checkout}" ;;
  *) fail "Cannot run '${1:-}': expected up, run, outside, load, down or with" ;;
esac
