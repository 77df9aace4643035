#!/usr/bin/env bash
# The steps of node.sh that run within the node's namespaces, as its unprivileged root. The arguments name a function.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
cd "$STATE"

# The registry in the manual's commands. Its images are already on the node, so nothing is pulled.
MANUAL_IMAGE=registry.example.com/millrace
VOLUME_COUNT=80

# daemon <command...>
daemon() { setsid "$@" </dev/null >>"logs/${1##*/}.log" 2>&1 & }

# program <name> <line of shell>
program() { printf '#!/bin/sh\n%s "$@"\n' "$2" >"bin/$1" && chmod +x "bin/$1"; }

package_version() { node -p "require('$TOOLS/package/package.json').version"; }

isolate() {
  mkdir bin home logs var-lib var-log
  hostname node1
  mount_file_systems
  create_network
  local libraries name
  libraries=$(echo "$DEBIAN"/usr/lib/*-linux-gnu)
  for name in ip{,6}tables{,-save,-restore}; do
    program "$name" "LD_LIBRARY_PATH=$libraries XTABLES_LIBDIR=$libraries/xtables exec $DEBIAN/usr/sbin/xtables-nft-multi $name"
  done
  program conntrack "LD_LIBRARY_PATH=$libraries exec $DEBIAN/usr/sbin/conntrack"
  ln -s "$TOOLS/nodejs/bin/node" bin/
  program millrace "exec node $TOOLS/package/dist/cli/main.js"
  # In a clone, `npx millrace` needs the dependencies, which the node cannot install.
  program npx exec
}

mount_file_systems() {
  local name directory
  mount -t proc proc /proc
  mount -t sysfs sysfs /sys
  mount -t tmpfs tmpfs /sys/fs/cgroup
  while IFS=: read -r _ name _; do
    directory=/sys/fs/cgroup/${name#name=}
    [ -n "$name" ] || directory+=unified
    mkdir "$directory"
    case $name in
      '') mount -t cgroup2 cgroup2 "$directory" ;;
      name=*) mount -t cgroup -o "none,$name" cgroup "$directory" ;;
      *) mount -t cgroup -o "$name" cgroup "$directory" ;;
    esac
    [ "$name" != cpuset ] || echo 1 >"$directory/cgroup.clone_children"
    mkdir "$directory/system"
  done </proc/self/cgroup
  mount -t tmpfs tmpfs /run
  mount --bind var-lib /var/lib
  mount --bind var-log /var/log
  echo "nameserver $GATEWAY_IP" >resolv.conf
  printf '127.0.0.1 localhost\n%s node1\n' "$NODE_IP" >hosts
  for name in resolv.conf hosts; do mount --bind "$name" "/etc/$name"; done
  mount --make-rshared /
}

#   pods ── bridge cni0 ── node ── eth0 ── the namespace `outside`
create_network() {
  ip link set lo up
  # Without an address of its own, a bridge takes that of a port, and it changes when that pod ends.
  ip link add cni0 address 02:00:00:00:00:01 up type bridge
  ip address add "$GATEWAY_IP/24" dev cni0
  ip netns add outside
  ip link add eth0 up type veth peer name eth0 netns outside
  ip address add "$NODE_IP/24" dev eth0
  # A process of the node needs a route to a Service's address before kube-proxy's rules replace it.
  ip route add "$SERVICE_RANGE" dev cni0
  nsenter --net=/run/netns/outside ip -batch - <<END
link set lo up
link set eth0 up
address add $OUTSIDE_IP/24 dev eth0
route add $LOAD_BALANCER_RANGE via $NODE_IP
END
  # Both belong to the network namespace.
  sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1
}

start_kubernetes() {
  start_api_server
  start_containerd
  wait_for kubectl get --raw /readyz
  local client=(--kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0)
  # On a busy machine, a late heartbeat must not mark every pod as not ready.
  daemon kube-controller-manager "${client[@]}" --service-account-private-key-file=server.key --root-ca-file=server.crt \
    --flex-volume-plugin-dir=/var/lib/flex --node-monitor-grace-period=5m
  daemon kube-scheduler "${client[@]}"
  # The zeros keep it from setting global sysctls.
  daemon kube-proxy --kubeconfig="$KUBECONFIG" --proxy-mode=iptables --cluster-cidr="$POD_RANGE" --oom-score-adj=0 \
    --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0
  start_kubelet
  start_dns
  create_volumes
  wait_for kubectl wait --for=condition=Ready node/node1 --timeout=1s
}

start_api_server() {
  local token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=kubernetes -keyout server.key -out server.crt -addext \
    "subjectAltName=IP:127.0.0.1,IP:$API_SERVICE_IP,DNS:kubernetes.default.svc,DNS:kubernetes.default.svc.cluster.local" 2>/dev/null
  cat >kubeconfig <<END
apiVersion: v1
kind: Config
clusters: [{ name: test, cluster: { server: 'https://127.0.0.1:6443', certificate-authority: $STATE/server.crt } }]
users: [{ name: test, user: { token: '$token' } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]
current-context: test
END
  chmod 600 kubeconfig
  daemon etcd --data-dir etcd --unsafe-no-fsync
  daemon kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address="$NODE_IP" --authorization-mode=RBAC \
    --tls-cert-file=server.crt --tls-private-key-file=server.key --token-auth-file=tokens.csv \
    --service-account-issuer=https://kubernetes.default.svc --service-account-key-file=server.key \
    --service-account-signing-key-file=server.key --service-cluster-ip-range="$SERVICE_RANGE" --kubelet-preferred-address-types=InternalIP
}

start_containerd() {
  mkdir -p cni
  cat >cni/pods.conflist <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
  "ipam": { "type": "host-local", "ranges": [[{ "subnet": "$POD_RANGE", "gateway": "$GATEWAY_IP" }]], "routes": [{ "dst": "198.18.0.0/15" }] }
}] }
END
  cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.zfs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = { bin_dir = "$DEBIAN/usr/lib/cni", conf_dir = "$STATE/cni" }
END
  daemon containerd --config containerd.toml
  wait_for ctr version
  ctr -n k8s.io images import "$TOOLS/images/pause.tar" >/dev/null
  for tag in checkout released; do
    if [ -f "$TOOLS/images/millrace-$tag.tar" ]; then load_image "$tag"; fi
  done
}

# load_image <tag>. The checkout's image also gets the tag that the chart uses by default.
load_image() {
  local names=("$MANUAL_IMAGE:$1")
  if [ "$1" = checkout ]; then names+=({localhost/millrace,"$MANUAL_IMAGE"}:"$(package_version)"); fi
  ctr -n k8s.io images import "$TOOLS/images/millrace-$1.tar" >/dev/null
  ctr -n k8s.io images tag --force "localhost/millrace:$1" "${names[@]}" >/dev/null
}

start_kubelet() {
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
# The kubelet then accepts that it cannot set global sysctls, such as vm.overcommit_memory.
featureGates: { KubeletInUserNamespace: true }
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
failCgroupV1: false
address: $NODE_IP
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [$GATEWAY_IP]
clusterDomain: cluster.local
resolvConf: ''
volumePluginDir: /var/lib/kubelet/volume-plugins
# The disk is the machine's, and a deleted image could not be pulled again.
imageGCHighThresholdPercent: 100
evictionHard: { memory.available: 100Mi }
END
  daemon kubelet --config=kubelet.yaml --kubeconfig="$KUBECONFIG" --node-ip="$NODE_IP" --node-labels=topology.kubernetes.io/zone=zone-a
}

# It caches for 30 s as kubeadm's does, but has no upstream server.
start_dns() {
  cat >Corefile <<END
.:53 {
  bind $GATEWAY_IP
  errors
  kubernetes cluster.local in-addr.arpa ip6.arpa {
    kubeconfig $KUBECONFIG test
    pods insecure
    ttl 30
  }
  cache 30
}
END
  daemon coredns -conf Corefile
}

# There is no provisioner. The kubelet applies fsGroup to local volumes, and each has a lost+found as a new ext4 does.
create_volumes() {
  local index
  {
    cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: 'true' } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
    for index in $(seq "$VOLUME_COUNT"); do
      mkdir -p "volumes/$index" && mkdir -m 700 "volumes/$index/lost+found"
      cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: local-$index }
spec:
  capacity: { storage: 20Gi }
  accessModes: [ReadWriteOnce]
  storageClassName: local
  local: { path: $STATE/volumes/$index }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [node1] }] }] } }
END
    done
  } | kubectl create --filename - >/dev/null
}

start_cert_manager() {
  kubectl apply --server-side --filename "$TOOLS/cert-manager" >/dev/null
  wait_for kubectl wait --for=condition=Established crd --all --timeout=1s
  daemon "$TOOLS/cert-manager/controllers"
}

start_docker() {
  mkdir -p home/.docker/cli-plugins
  ln -sf "$(command -v docker-compose)" home/.docker/cli-plugins/
  # By default, the key would go into /etc/docker, which the node cannot write.
  echo '{ "deprecated-key-path": "/var/lib/docker-key.json", "features": { "buildkit": true } }' >docker.json
  daemon dockerd --config-file docker.json --storage-driver overlay2 --oom-score-adjust 0 \
    --bip 198.18.1.1/24 --default-address-pool base=198.19.128.0/17,size=24
  wait_for docker version
  for archive in base millrace-checkout millrace-released; do docker load --quiet --input "$TOOLS/images/$archive.tar" >/dev/null; done
}

"$@"
