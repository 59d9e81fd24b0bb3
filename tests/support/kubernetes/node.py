"""A Kubernetes of one node: the control plane, a kubelet with containerd, kube-proxy, CoreDNS and local volumes."""

from __future__ import annotations

import json
import secrets
import shlex
import subprocess
from pathlib import Path

from tests.support.cluster import wait_for
from tests.support.kubernetes.image import SANDBOX
from tests.support.kubernetes.namespaces import PROGRAMS, Namespaces

NODE_NAME = "node"
NODE_ADDRESS = "10.244.0.1"
DNS_CACHE_S = 30
#: `enter` sets this variable to the directory of the node's files.
ROOT_VARIABLE = "AURORA_MYSQL_KUBERNETES_NODE"
_POD_NETWORK = "10.244.0.0/16"
_VOLUME_COUNT = 150
_KUBECONFIG = "/opt/kubeconfig"

_CONTAINERD = f"""
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{SANDBOX}"
disable_cgroup = true
disable_apparmor = true
disable_hugetlb_controller = true
restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "{PROGRAMS}/debian/usr/lib/cni"
conf_dir = "/opt/cni"
"""
_BRIDGE = {
    "type": "bridge",
    "bridge": "cni0",
    "hairpinMode": True,
    "ipam": {"type": "host-local", "subnet": _POD_NETWORK, "routes": [{"dst": "0.0.0.0/0"}]},
}
_KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "featureGates": {"KubeletInUserNamespace": True},
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "cgroupsPerQOS": False,
    "enforceNodeAllocatable": [],
    "localStorageCapacityIsolation": False,
    "failSwapOn": False,
    "evictionHard": {"memory.available": "0%"},
    "imageGCHighThresholdPercent": 100,
    "clusterDNS": [NODE_ADDRESS],
    "clusterDomain": "cluster.local",
    "resolvConf": "",
}
_KUBE_PROXY = {
    "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
    "kind": "KubeProxyConfiguration",
    "clientConnection": {"kubeconfig": _KUBECONFIG},
    "mode": "nftables",
    # Without this, replies between pods on one bridge would need the kernel module br_netfilter.
    "nftables": {"masqueradeAll": True},
    "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
}
_COREFILE = f"""
cluster.local {{
    bind {NODE_ADDRESS}
    kubernetes cluster.local {{
        kubeconfig {_KUBECONFIG}
        ttl {DNS_CACHE_S}
    }}
    cache {DNS_CACHE_S}
}}
. {{
    bind {NODE_ADDRESS}
    template ANY ANY {{
        rcode NXDOMAIN
    }}
}}
"""


class Node:
    """The node in `namespaces`. The program `enter` runs a command of the host with its network, DNS and `kubectl`."""

    def __init__(self, namespaces: Namespaces, programs: Path) -> None:
        self._namespaces = namespaces
        self._programs = programs
        self.enter = namespaces.root / "enter"

    def start(self) -> None:
        self._namespaces.run(
            f"""
            hostname {NODE_NAME}
            mount --make-rshared /
            ip link set lo up
            ip link add cni0 address 02:00:00:00:00:01 type bridge
            ip address add {NODE_ADDRESS}/16 dev cni0
            ip link set cni0 up
            ip route add default dev cni0
            echo 1 > /proc/sys/net/ipv4/ip_forward
            """
        )
        self._write_entry()
        self._start_control_plane()
        self._start_kubelet()
        self._create_volumes()
        self._kubectl("label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
        self._wait_for("wait", "--for=condition=Ready", f"node/{NODE_NAME}")
        self._wait_for("get", "serviceaccount", "default")

    def import_image(self, archive: Path) -> None:
        """Move the image in `archive`, a file in the namespaces' /tmp, into containerd."""
        self._namespaces.run(f"ctr --namespace=k8s.io images import /tmp/{archive.name}")
        archive.unlink()

    def tag_image(self, name: str, alias: str) -> None:
        self._namespaces.run(f"ctr --namespace=k8s.io images tag {name} {alias}")

    def _kubectl(self, *arguments: str, stdin: str = "") -> None:
        command = [self.enter, "kubectl", *arguments]
        subprocess.run(command, input=stdin, stdout=subprocess.DEVNULL, text=True, check=True)

    def _wait_for(self, *arguments: str) -> None:
        def succeeds() -> bool:
            ended = [name for name, daemon in self._namespaces.daemons.items() if daemon.poll() is not None]
            assert not ended, f"{ended} ended: see {self._namespaces.root}/var/log"
            return subprocess.run([self.enter, "kubectl", *arguments], capture_output=True).returncode == 0

        wait_for(succeeds, 300, f"kubectl {shlex.join(arguments)}", every_s=1)

    def _write_entry(self) -> None:
        root = self._namespaces.root
        search = "default.svc.cluster.local svc.cluster.local cluster.local"
        (root / "resolv.conf").write_text(f"nameserver {NODE_ADDRESS}\nsearch {search}\noptions ndots:5\n")
        (root / "bin").mkdir()
        for name in ("kubectl", "helm"):
            (root / "bin" / name).symlink_to(self._programs / "conda/bin" / name)
        self.enter.write_text(
            f"""#!/bin/sh
root={shlex.quote(str(root))}
export PATH="$root/bin:$PATH" KUBECONFIG="$root{_KUBECONFIG}" KUBECACHEDIR="$root/cache" HELM_CACHE_HOME="$root/cache"
export no_proxy='*' NO_PROXY='*' {ROOT_VARIABLE}="$root"
exec nsenter --target={self._namespaces.pid} --net unshare --mount \\
    sh -ec 'mount --bind "$0" /etc/resolv.conf; exec "$@"' "$root/resolv.conf" "$@"
"""
        )
        self.enter.chmod(0o755)

    def _start_control_plane(self) -> None:
        token = secrets.token_hex()
        cluster = {"server": f"https://{NODE_ADDRESS}:6443", "certificate-authority": "certificates/apiserver.crt"}
        kubeconfig = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "current-context": "test",
        }
        self._namespaces.write_file(_KUBECONFIG, json.dumps(kubeconfig))
        self._namespaces.write_file("/opt/tokens.csv", f"{token},admin,admin,system:masters\n")
        self._namespaces.run(f"chmod 600 {_KUBECONFIG}; openssl genrsa -out /opt/accounts.key 2048")
        self._namespaces.start("etcd", "--data-dir=/var/lib/etcd", "--unsafe-no-fsync")
        self._namespaces.start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--advertise-address={NODE_ADDRESS}",
            "--cert-dir=/opt/certificates",
            "--token-auth-file=/opt/tokens.csv",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.96.0.0/16",
            "--service-account-issuer=https://kubernetes.default.svc",
            "--service-account-key-file=/opt/accounts.key",
            "--service-account-signing-key-file=/opt/accounts.key",
            "--kubelet-preferred-address-types=InternalIP",
        )
        self._wait_for("get", "--raw=/readyz")
        for name in ("kube-controller-manager", "kube-scheduler"):
            self._namespaces.start(name, f"--kubeconfig={_KUBECONFIG}", "--leader-elect=false", "--secure-port=0")

    def _start_kubelet(self) -> None:
        self._namespaces.run("mkdir /opt/cni")
        network = {"cniVersion": "1.0.0", "name": "pods", "plugins": [_BRIDGE | {"isGateway": True}]}
        self._namespaces.write_file("/opt/cni/pods.conflist", json.dumps(network))
        self._namespaces.write_file("/opt/containerd.toml", _CONTAINERD)
        self._namespaces.write_file("/opt/kubelet.json", json.dumps(_KUBELET))
        self._namespaces.write_file("/opt/kube-proxy.json", json.dumps(_KUBE_PROXY))
        self._namespaces.write_file("/opt/Corefile", _COREFILE)
        self._namespaces.start("containerd", "--config=/opt/containerd.toml")
        wait_for((self._namespaces.root / "run/containerd/containerd.sock").exists, 120, "containerd")
        self._namespaces.start(
            "kubelet",
            "--config=/opt/kubelet.json",
            f"--kubeconfig={_KUBECONFIG}",
            f"--node-ip={NODE_ADDRESS}",
            "--volume-plugin-dir=/opt/volume-plugins",
        )
        self._namespaces.start("kube-proxy", "--config=/opt/kube-proxy.json")
        self._namespaces.start("coredns", "-conf=/opt/Corefile")

    def _create_volumes(self) -> None:
        """Create volumes that look like new file systems: root owns them, and they have `lost+found`."""
        default = {"storageclass.kubernetes.io/is-default-class": "true"}
        storage_class = {
            "apiVersion": "storage.k8s.io/v1",
            "kind": "StorageClass",
            "metadata": {"name": "local", "annotations": default},
            "provisioner": "kubernetes.io/no-provisioner",
            "volumeBindingMode": "WaitForFirstConsumer",
        }
        names = [f"volume-{number}" for number in range(_VOLUME_COUNT)]
        self._namespaces.run("mkdir -p -m 700 " + " ".join(f"/var/lib/volumes/{name}/lost+found" for name in names))
        objects = {"apiVersion": "v1", "kind": "List", "items": [storage_class, *map(_describe_volume, names)]}
        self._kubectl("create", "--filename=-", stdin=json.dumps(objects))


def _describe_volume(name: str) -> dict[str, object]:
    any_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    spec = {
        "capacity": {"storage": "1Ti"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "local",
        "local": {"path": f"/var/lib/volumes/{name}"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [any_node]}},
    }
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec}
