# The directories and addresses that the scripts of the test node share.
TOOLS=${KUBE_TOOLS:-${TMPDIR:-/tmp}/millrace-kubernetes}
# Everything that the running node writes. A directory of tools therefore has one node at most.
STATE=$TOOLS/node
DEBIAN=$TOOLS/debian
TOOLS_PATH=$TOOLS/kubernetes/bin:$DEBIAN/usr/bin:$DEBIAN/usr/sbin:$DEBIAN/sbin:/usr/sbin:/usr/bin:/sbin:/bin

# The node's root is this unprivileged user of the machine.
ROOT_ID=200000

# These addresses exist only in the node's network namespace. RFC 2544 reserves 198.18.0.0/15 for tests.
POD_RANGE=198.18.0.0/24
GATEWAY_IP=198.18.0.1 # Also the DNS server, which the outside client cannot reach.
NODE_IP=198.18.2.1
OUTSIDE_IP=198.18.2.2
LOAD_BALANCER_RANGE=198.18.3.0/24
SERVICE_RANGE=198.19.0.0/24
API_SERVICE_IP=198.19.0.1

fail() {
  echo "$1" >&2
  exit 1
}

# wait_for <command...>: for at most five minutes.
wait_for() {
  local deadline=$((SECONDS + 300))
  until "$@" >/dev/null 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || fail "Cannot wait any longer: '$*' keeps failing. See $STATE/logs"
    sleep 0.5
  done
}

# Root runs programs from this directory, and the node's root must be able to read it.
claim_tools() {
  [ "$(id -u)" -eq 0 ] || fail 'Cannot use the test node: it needs root'
  umask 022
  mkdir -p "$TOOLS"
  if [ -L "$TOOLS" ] || [ ! -O "$TOOLS" ]; then fail "Cannot keep tools in $TOOLS: another user owns it. Remove it, or set KUBE_TOOLS"; fi
}
