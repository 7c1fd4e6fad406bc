#!/bin/bash
# cluster.sh FOLDER COMMAND...: runs COMMAND beside a Kubernetes cluster of one node, and then
# removes the cluster. FOLDER gets the logs and the volumes. It must contain images.tar, from
# `docker save`, with the image parley-test-pause.
#
# The cluster has its own network, mount and process namespaces, and no route to the outside.
# That is why its kubelet can do without authorization. It changes no setting of the host.
#
# Needs root, Debian's containerd, containernetworking-plugins, dnsmasq-base, iptables and
# nftables, and conda-forge's kubernetes-server, kubernetes-node, kubernetes-client and etcd.
set -euo pipefail
[ $$ -eq 1 ] || exec unshare --net --mount --uts --pid --fork --mount-proc --kill-child bash "$0" "$@"
folder=$(realpath "$1")
shift
node=10.200.0.1
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY

start() { "$@" >"$folder/$1.log" 2>&1 & started+=($!); }
await() {
  for _ in $(seq 300); do
    "$@" >/dev/null 2>&1 && return
    for process in "${started[@]}"; do [ -d "/proc/$process" ] || break 2; done
    sleep 1
  done
  echo "cluster.sh: gave up on \`$*\`; see the logs in $folder" >&2
  exit 1
}

for path in /run /var/lib /var/log /usr/libexec; do mount -t tmpfs tmpfs $path; done
# The kubelet would change these settings for the whole machine, so it gets copies.
for path in /proc/sys/kernel /proc/sys/vm; do mount --bind -o ro $path $path; done
for path in /proc/sys/{vm/overcommit_memory,kernel/panic,kernel/panic_on_oops}; do
  cat $path >/run/${path##*/}
  mount --bind /run/${path##*/} $path
done
hostname node
mount --make-rshared /
ip link set lo up
ip link add node type bridge
ip address add $node/24 dev node
ip link set node up
ip route add 10.96.0.0/16 dev node
echo 1 >/proc/sys/net/ipv4/ip_forward

mkdir /run/cluster
cd /run/cluster
mkdir cni
cat >cni/pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp",
 "ipam": {"type": "host-local", "subnet": "10.201.0.0/24", "routes": [{"dst": "10.0.0.0/8"}]}}]}
END
cat >containerd.toml <<END
version = 2
[plugins."io.containerd.internal.v1.opt"]
path = "/var/lib/containerd-opt"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "parley-test-pause:latest"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$PWD/cni"}
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
clusterDNS: [$node]
clusterDomain: cluster.local
resolvConf: ""
oomScoreAdj: 0
cgroupsPerQOS: false
enforceNodeAllocatable: []
failCgroupV1: false
failSwapOn: false
localStorageCapacityIsolation: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 1Mi}
END
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >tokens.csv
openssl genrsa -out accounts.key 2048
export KUBECONFIG=$PWD/kubeconfig KUBECACHEDIR=$PWD/cache
cat >kubeconfig <<END
{"apiVersion": "v1", "kind": "Config", "current-context": "test",
 "clusters": [{"name": "test", "cluster":
   {"server": "https://$node:6443", "certificate-authority": "$PWD/apiserver.crt"}}],
 "users": [{"name": "admin", "user": {"token": "$token"}}],
 "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}
END

start containerd --config containerd.toml
start etcd --data-dir etcd
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $node --cert-dir . \
  --watch-cache=false --token-auth-file tokens.csv --service-cluster-ip-range 10.96.0.0/16 \
  --authorization-mode RBAC --service-account-issuer test --service-account-key-file accounts.key \
  --service-account-signing-key-file accounts.key --kubelet-preferred-address-types InternalIP
await ctr version
ctr --namespace k8s.io images import "$folder/images.tar" >/dev/null
await kubectl get --raw /readyz
start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 \
  --root-ca-file apiserver.crt
start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
start kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip $node
start kube-proxy --kubeconfig kubeconfig --proxy-mode nftables --conntrack-max-per-core 0 \
  --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0 --oom-score-adj 0
await kubectl wait --for condition=Ready node/node --timeout 1s
await kubectl get serviceaccount default

# These two stand in for a volume provisioner and for CoreDNS.
for volume in 1 2 3 4; do
  mkdir -p "$folder/volume-$volume"
  kubectl apply -f - >/dev/null <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$volume}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce, ReadWriteMany]
  local: {path: "$folder/volume-$volume"}
  nodeAffinity:
    required:
      nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node]}]
END
done
mkdir hosts
printf 'nameserver %s\nsearch %s\noptions ndots:5\n' $node \
  "default.svc.cluster.local svc.cluster.local cluster.local" >resolv.conf
mount --bind resolv.conf /etc/resolv.conf
start dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ \
  --listen-address $node --bind-interfaces --hostsdir hosts
kubectl get services --watch --no-headers -o custom-columns=:.spec.clusterIP,:.metadata.name \
  2>"$folder/services.log" |
  while read -r address name; do echo "$address $name.default.svc.cluster.local" >"hosts/$name"; done &

# Processes end with the namespace, but the containers' control groups would remain.
no_containers() { [ -z "$(ctr --namespace k8s.io tasks list --quiet)" ]; }
trap 'kubectl delete statefulsets,pods --all --grace-period 1 >/dev/null; await no_containers' EXIT
trap 'exit 1' HUP INT TERM
cd "$folder"
"$@"
