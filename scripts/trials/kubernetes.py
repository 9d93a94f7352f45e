"""Applies deploy/kubernetes to a real API server and Job controller, under the pod security level `restricted`.

There is no kubelet: the commands of the Pods run as local processes, with the Pods' variables and volumes, and their exit
codes are reported back. Starts its own MinIO and control plane, on loopback; no other cluster is touched. Needs openssl.
Unless Kubernetes and etcd are on the PATH, micromamba installs conda-forge's into the user's cache.
"""

import argparse
import base64
import json
import os
import re
import secrets
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from scripts.built import ROOT, add_binary_option

VERSION = "1.34.3"


def check(holds: bool, problem: str) -> None:
    if not holds:
        sys.exit(f"kubernetes: {problem}")


def install() -> None:
    prefix = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "s3mq", f"kubernetes-{VERSION}")
    os.environ["PATH"] = f"{prefix / 'bin'}:{os.environ['PATH']}"
    if all(map(shutil.which, ("etcd", "kube-apiserver", "kube-controller-manager", "kubectl"))):
        return
    check(bool(shutil.which("micromamba")), "put Kubernetes' programs and etcd, or micromamba, on the PATH")
    create = ["micromamba", "create", "--quiet", "--yes", f"--prefix={prefix}", "--override-channels", "-c", "conda-forge"]
    subprocess.run([*create, "etcd", f"kubernetes-server={VERSION}", f"kubernetes-client={VERSION}"], check=True)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


class Cluster:
    """A control plane without nodes."""

    def __init__(self, stack: ExitStack) -> None:
        self.stack = stack
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        token, port = secrets.token_hex(), free_port()
        etcd, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
        (self.directory / "tokens").write_text(f"{token},admin,admin,system:masters\n")
        cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": "apiserver.crt"}
        config = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": "bench"}}],
            "current-context": "test",
        }
        (self.directory / "config").write_text(json.dumps(config))
        self.serve("openssl genrsa -out accounts.key 2048").wait()
        self.serve(f"etcd --listen-client-urls {etcd} --advertise-client-urls {etcd} --listen-peer-urls {peer}")
        self.serve(
            f"kube-apiserver --etcd-servers {etcd} --bind-address 127.0.0.1 --secure-port {port} --cert-dir ."
            " --advertise-address 127.0.0.1 --endpoint-reconciler-type none --service-cluster-ip-range 192.0.2.0/24"
            " --token-auth-file tokens --authorization-mode RBAC --service-account-issuer test"
            " --service-account-key-file accounts.key --service-account-signing-key-file accounts.key"
        )
        self.wait_for("the API server", lambda: self.attempt("get", "--raw=/readyz").returncode == 0)
        self.serve(
            "kube-controller-manager --kubeconfig config --secure-port 0 --leader-elect=false"
            " --controllers job,serviceaccount,ttl-after-finished,garbagecollector"
        )

    def start(self, command: list[str], **options: Any) -> subprocess.Popen[bytes]:
        process = self.stack.enter_context(subprocess.Popen(command, cwd=self.directory, **options))
        self.stack.callback(process.kill)
        return process

    def serve(self, command: str) -> subprocess.Popen[bytes]:
        with (self.directory / "log").open("a") as log:
            return self.start(command.split(), stdout=log, stderr=log)

    def wait_for(self, what: str, is_there: Callable[[], bool]) -> None:
        deadline = time.monotonic() + 120
        while not is_there():
            log = (self.directory / "log").read_text()[-2_000:]
            check(time.monotonic() < deadline, f"waited in vain for {what}\n{log}")
            time.sleep(1)

    def attempt(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        command = ["kubectl", "--kubeconfig=config", "--cache-dir=cache", *arguments]
        return subprocess.run(command, cwd=self.directory, capture_output=True, text=True, check=False)

    def kubectl(self, *arguments: str) -> str:
        """Fails on a warning too."""
        done = self.attempt(*arguments)
        check(done.returncode == 0 and not done.stderr, f"kubectl {arguments[0]}: {done.stderr}")
        return done.stdout

    def get(self, *what: str) -> Any:
        return json.loads(self.kubectl("get", *what, "--output=json"))


def variables_of(cluster: Cluster, pod: Any) -> dict[str, str]:
    (container,) = pod["spec"]["containers"]
    variables: dict[str, str] = {}
    for source in container["envFrom"]:
        if "configMapRef" in source:
            variables |= cluster.get("configmap", source["configMapRef"]["name"])["data"]
        else:
            secret = cluster.get("secret", source["secretRef"]["name"])["data"]
            variables |= {name: base64.b64decode(value).decode() for name, value in secret.items()}
    for variable in container["env"]:
        if "valueFrom" in variable:
            ((field, key),) = re.findall(r"metadata\.(\w+)\['(.+)'\]", variable["valueFrom"]["fieldRef"]["fieldPath"])
            variable["value"] = pod["metadata"][field][key]
        variables[variable["name"]] = variable["value"]
    return variables


def run_pod(cluster: Cluster, pod: Any, binary: str) -> subprocess.Popen[bytes]:
    (container,) = pod["spec"]["containers"]
    check(container["securityContext"]["readOnlyRootFilesystem"], "a root file system is writable")
    root = cluster.directory / pod["metadata"]["name"]
    volumes = {volume["name"]: volume for volume in pod["spec"]["volumes"]}
    for mount in container["volumeMounts"]:
        directory = root / mount["mountPath"].lstrip("/")
        directory.mkdir(parents=True)
        if config_map := volumes[mount["name"]].get("configMap"):
            for name, text in cluster.get("configmap", config_map["name"])["data"].items():
                (directory / name).write_text(text)
    variables = variables_of(cluster, pod)

    def local(text: str) -> str:
        text = re.sub(r"\$\((\w+)\)", lambda name: variables[name[1]], text)
        return re.sub(r"(^|=)/", rf"\1{root}/", text)

    environment = {name: local(value) for name, value in variables.items()}
    with (root / "log").open("w") as log:
        return cluster.start([binary, *map(local, container["args"])], env=environment, stdout=log)


def deploy(cluster: Cluster) -> None:
    """Does what deploy/README.md tells a user to, in a namespace that refuses an ordinary Pod."""
    cluster.kubectl("create", "namespace", "bench")
    levels = [f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")]
    cluster.kubectl("label", "namespace", "bench", *levels)
    cluster.wait_for("the controllers", lambda: bool(cluster.get("serviceaccounts")["items"]))
    check("violates PodSecurity" in cluster.attempt("run", "plain", "--image=s3mq").stderr, "no level is enforced")
    keys = ("MINIO_S3_ACCESS_KEY", "MINIO_S3_SECRET_ACCESS_KEY")
    (cluster.directory / "store.env").write_text("".join(f"{key}={os.environ[key]}\n" for key in keys))
    cluster.kubectl("create", "secret", "generic", "s3mq-store", "--from-env-file=store.env")
    file = shutil.copytree(ROOT / "deploy" / "kubernetes", cluster.directory / "deploy") / "kustomization.yaml"
    text, count = re.subn(r"(?<=MINIO_S3_ENDPOINT=)\S+", os.environ["MINIO_S3_ENDPOINT"], file.read_text())
    check(count == 1, "the kustomization names no endpoint")
    file.write_text(text)
    print(cluster.kubectl("apply", "-k", "deploy"), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_binary_option(parser)
    binary = os.path.abspath(parser.parse_args().binary)
    if "S3MQ_TEST_MINIO" not in os.environ:
        with_minio = ROOT / "scripts" / "with-minio.sh"
        os.execv(with_minio, [with_minio, *sys.orig_argv])
    install()
    with ExitStack() as stack:
        cluster = Cluster(stack)
        deploy(cluster)
        workers = cluster.get("job", "s3mq-worker")["spec"]["completions"]
        cluster.wait_for("the Pods", lambda: len(cluster.get("pods")["items"]) == workers + 1)
        pods = cluster.get("pods")["items"]
        processes = {pod["metadata"]["name"]: run_pod(cluster, pod, binary) for pod in pods}
        for name, process in processes.items():
            code = process.wait(300)
            print((cluster.directory / name / "log").read_text(), flush=True)
            check(code == 0, f"{name} failed")
            cluster.kubectl("patch", "pod", name, "--subresource=status", '--patch={"status":{"phase":"Succeeded"}}')
        cluster.kubectl("wait", "--for=condition=complete", "jobs", "--all")
        for job in ("s3mq-leader", "s3mq-worker"):
            cluster.kubectl("patch", "job", job, '--patch={"spec":{"ttlSecondsAfterFinished":0}}')
        cluster.wait_for("the TTL", lambda: not cluster.get("jobs,pods")["items"])
        (log,) = cluster.directory.glob("s3mq-leader-*/log")
        report = cluster.start([binary, *shlex.split(log.read_text().splitlines()[-1])[1:]])
        check(report.wait(60) == 0, "the results did not outlive the Pods")
        version = json.loads(cluster.kubectl("get", "--raw=/version"))["gitVersion"]
        print(f"ok: Kubernetes {version} completed a leader and {workers} workers")


if __name__ == "__main__":
    main()
