#!/usr/bin/env bash
# Starts the control plane, DNS, S3 and three workers. All components share one token and kubelets accept any caller, which
# is acceptable only because the network has no route in or out. The tests' clients run beside the control plane, so only
# that machine needs kube-proxy.
set -euo pipefail
# shellcheck source=scripts/kubernetes/common.bash
. "$(dirname "${BASH_SOURCE[0]}")/common.bash"
require_isolation
cd /lab

daemon() { setsid --fork "$@" </dev/null >>"/logs/$1.log" 2>&1; }

random() { od -An -N16 -tx1 /dev/urandom | tr -d ' '; }

create_network() {
  local worker
  ip link set lo up
  ip link add switch address 02:00:00:00:01:00 up type bridge
  ip address add "$control/24" dev switch
  ip route add 10.96.0.0/16 dev switch
  for worker in {1..5}; do ip route add "10.244.$worker.0/24" via "10.77.0.$worker"; done
  printf 'nameserver %s\nsearch cluster.local\noptions ndots:5\n' "$control" >/etc/resolv.conf
  printf '127.0.0.1 localhost\n%s control\n' "$control" >/etc/hosts
  random >/etc/machine-id
}

# pack_image DIRECTORY CONFIG TAG… writes an image with one layer, in the format of "docker save".
pack_image() {
  tar -C "$1" --owner 65532 --group 65532 -cf layer .
  jq -n --argjson config "$2" --arg layer "sha256:$(sha256sum layer | cut -d' ' -f1)" \
    '{architecture: "amd64", os: "linux", $config, rootfs: {type: "layers", diff_ids: [$layer]}}' >config.json
  jq -n '[{Config: "config.json", Layers: ["layer"], RepoTags: $ARGS.positional}]' --args "${@:3}" >manifest.json
  tar --remove-files -cf "images/$1.tar" manifest.json config.json layer
}

pack_images() {
  local config
  mkdir images pause {new,old}/data
  cp /bin/busybox pause/sleep
  pack_image pause '{"User": "65535", "Entrypoint": ["/sleep", "365d"]}' registry.example/pause:1
  config=$(sed -n '/^FROM scratch/,$p' /repo/Dockerfile | jq -Rn '[inputs | split(" ")] as $lines
    | def arguments($instruction): $lines[] | select(.[0] == $instruction) | .[1:][];
    {User: arguments("USER"), Env: [arguments("ENV")], Entrypoint: (arguments("ENTRYPOINT") | fromjson)}')
  pack_image old "$config" registry.example/cairn:previous
  pack_image new "$config" registry.example/cairn:{"$(sed -n 's/^appVersion: //p' /repo/deploy/chart/Chart.yaml)",next}
}

configure_workers() {
  cat >containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "registry.example/pause:1"
disable_apparmor = true
restrict_oom_score_adj = true
cni = {bin_dir = "/usr/lib/cni", conf_dir = "/run/cni"}
END
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
protectKernelDefaults: true # never write a sysctl
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
failCgroupV1: false
failSwapOn: false
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$control]
clusterDomain: cluster.local
resolvConf: ""
syncFrequency: 10s # how soon pods see a changed Secret
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
END
}

start_control_plane() {
  local token
  token=$(random)
  echo "$token,admin,admin,system:masters" >tokens.csv
  {
    kubectl config set-cluster lab --server "https://$control:6443" --certificate-authority api.crt --embed-certs
    kubectl config set-credentials admin --token "$token"
    kubectl config set-context lab --cluster lab --user admin
    kubectl config use-context lab
  } >/dev/null
  daemon etcd --data-dir etcd --unsafe-no-fsync
  daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$control" --service-cluster-ip-range 10.96.0.0/16 \
    --tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens.csv --authorization-mode RBAC \
    --service-account-key-file api.crt --service-account-signing-key-file api.key --service-account-issuer "https://$control:6443" \
    --kubelet-preferred-address-types InternalIP --feature-gates PodTopologyLabelsAdmission=true
  await "the API server is ready" quietly kubectl get --raw /readyz
  daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file api.crt
  daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
}

start_services() {
  kubectl create -f - >/dev/null <<END
apiVersion: v1
kind: Node
metadata: {name: control}
spec: {unschedulable: true}
status: {addresses: [{type: InternalIP, address: $control}]}
END
  # The zeros keep kube-proxy from changing the kernel's connection tracking.
  daemon kube-proxy --kubeconfig kubeconfig --oom-score-adj 0 \
    --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
  # Answers are cached for 30 seconds, as in a cluster from kubeadm.
  cat >Corefile <<END
cluster.local {
  cache 30
  kubernetes {
    kubeconfig /lab/kubeconfig
    ttl 30
  }
}
. {
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END
  daemon coredns -conf Corefile
}

start_s3() {
  local key
  key=$(random)
  mkdir s3
  printf '%s\n' AWS_ACCESS_KEY_ID=cairn "AWS_SECRET_ACCESS_KEY=$key" AWS_REGION=us-east-1 "AWS_ENDPOINT_URL=http://$control:8333" >archive.env
  jq -n --arg key "$key" '{identities: [{name: "cairn", credentials: [{accessKey: "cairn", secretKey: $key}], actions: ["Admin"]}]}' >s3.json
  daemon weed server -dir /lab/s3 -ip "$control" -master.telemetry=false -master.volumeSizeLimitMB 64 -volume.max 32 -s3 -s3.config s3.json
  await "the bucket exists" quietly curl -fsS --max-time 20 -X PUT --aws-sigv4 aws:amz:us-east-1:s3 --user "cairn:$key" \
    -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "http://$control:8333/backups"
}

# Each volume is used once, and follows its pod to any worker that lacks the label that pin_volume sets. A claim gets the smallest
# volume that fits. Claims may be enlarged, although no driver then expands their volumes.
create_volumes() {
  mkdir -p volumes/v{1..70}
  jq -n '{apiVersion: "storage.k8s.io/v1", kind: "StorageClass", provisioner: "kubernetes.io/no-provisioner", allowVolumeExpansion: true,
      metadata: {name: "local", annotations: {"storageclass.kubernetes.io/is-default-class": "true"}}},
    (range(1; 71) | {apiVersion: "v1", kind: "PersistentVolume", metadata: {name: "v\(.)"}, spec: {
      storageClassName: "local", capacity: {storage: (if . <= 35 then "20Gi" else "100Gi" end)}, accessModes: ["ReadWriteOnce"],
      local: {path: "/lab/volumes/v\(.)"},
      nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: "without-v\(.)", operator: "DoesNotExist"}]}]}}}})' |
    kubectl create -f - >/dev/null
}

create_network
start_s3 &
starting=($!)
pack_images
configure_workers
start_control_plane
start_services
for worker in 1 2 3; do
  /repo/scripts/kubernetes/worker.sh start "$worker" &
  starting+=($!)
done
create_volumes
for job in "${starting[@]}"; do wait "$job"; done
await "pods can be created" quietly kubectl get serviceaccount default
say "Kubernetes is up"
