"""One session with the client that openapi-python-client generates."""

import base64
import json
import os
import ssl
import subprocess
import time
from pathlib import Path

import httpx
from skep_client import Client
from skep_client.api.network import network_create
from skep_client.api.secret import secret_create, secret_delete
from skep_client.api.service import (
    service_create,
    service_delete,
    service_inspect,
    service_list,
    service_logs,
    service_update,
)
from skep_client.api.access import user_whoami
from skep_client.api.stack import stack_deploy, stack_rollback
from skep_client.api.swarm import swarm_init
from skep_client.api.task import task_list
from skep_client.models import (
    ComposeDeployment,
    ComposeModel,
    ComposeModelServices,
    ComposeService,
    ComposeServiceLabels,
    ContainerSpec,
    ContainerSpecLabels,
    DeploymentStatus,
    ErrorResponse,
    NetworkAttachmentConfig,
    NetworkCreateRequest,
    ReplicatedService,
    SecretReference,
    SecretReferenceFileTarget,
    SecretSpec,
    ServiceMode,
    ServiceSpec,
    SwarmInitRequest,
    TaskSpec,
)
from watch import watch

skep = Client(base_url=os.environ["SKEP_URL"])


def call(operation, *args, **kwargs):
    """Returns what the daemon answered. Raises its message if it refused."""
    answer = operation.sync_detailed(*args, client=skep, **kwargs)
    if isinstance(answer.parsed, ErrorResponse):
        raise RuntimeError(answer.parsed.message)
    return answer.parsed


call(swarm_init, body=SwarmInitRequest(listen_addr="127.0.0.1:0", advertise_addr="127.0.0.1"))

password = base64.b64encode(b"hunter2").decode()
secret = call(secret_create, body=SecretSpec(name="password", data=password))
network = call(network_create, body=NetworkCreateRequest(name="backend", driver="overlay"))

file = SecretReferenceFileTarget(name="password", uid="0", gid="0", mode=0o444)
container = ContainerSpec(
    image="busybox",
    labels=ContainerSpecLabels.from_dict({"skep.sim.log": "hello@50ms"}),
    secrets=[SecretReference(secret_id=secret.id, secret_name="password", file=file)],
)
task = TaskSpec(container_spec=container, networks=[NetworkAttachmentConfig(target=network.id)])
created = call(service_create, body=ServiceSpec(name="web", task_template=task))

service = call(service_inspect, created.id)
service.spec.mode = ServiceMode(replicated=ReplicatedService(replicas=3))
call(service_update, created.id, version=service.version.index, body=service.spec)
try:
    call(service_update, created.id, version=service.version.index, body=service.spec)
except RuntimeError as error:
    assert "update out of sequence" in str(error), error
else:
    raise AssertionError("a stale update was accepted")

filters = json.dumps({"service": ["web"], "desired-state": ["running"]})
while [task.status.state for task in call(task_list, filters=filters)] != ["running"] * 3:
    time.sleep(0.1)

while b"hello" not in call(service_logs, created.id, stdout=True, tail="1").payload.read():
    time.sleep(0.1)

call(service_delete, created.id)
call(secret_delete, secret.id)
assert call(service_list) == []

web = ComposeService(image="busybox", command=["sleep", "1d"], deploy=ComposeDeployment(replicas=2))
services = ComposeModelServices()
services["web"] = web
deployment = call(stack_deploy, "shop", body=ComposeModel(services=services), wait=True)
assert deployment.status == DeploymentStatus.CONVERGED and deployment.services[0].running == 2, deployment

messages = watch(skep)
next(messages)
web.labels = ComposeServiceLabels.from_dict({"skep.sim.exit": "7@100ms"})
failed = call(stack_deploy, "shop", body=ComposeModel(services=services), wait=True)
assert failed.status == DeploymentStatus.FAILED and failed.cause.exit_code == 7, failed

# A client must read a kind that a later release adds.
assert type(failed.cause).from_dict({**failed.cause.to_dict(), "kind": "new"}).kind == "new"

rollback = call(stack_rollback, "shop", from_=failed.deployment_id, to=failed.rollback_to)
changes = (change for message in messages for change in message.changes)
ended = next(one.deployment for one in changes if one.id == rollback.deployment_id and one.deployment.ended_at)
assert ended.status == DeploymentStatus.CONVERGED, ended
messages.close()

# The same client works with the credential of a user.
http = skep.get_httpx_client()
swarm = http.get("/swarm").json()
spec = {**swarm["Spec"], "Labels": {"skep.access.listen": "127.0.0.77:2376"}}
http.post("/swarm/update", params={"version": swarm["Version"]["Index"]}, json=spec).raise_for_status()
new_key = "openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -subj /CN=eve"
csr = subprocess.check_output(new_key.split(), text=True)
user = {"name": "eve", "role": "view", "lifetimeSeconds": 3600, "csr": csr}
credential = http.post("/skep/v1/users", json=user).raise_for_status().json()
Path("cert.pem").write_text(credential["certificate"])
tls = ssl.create_default_context(cadata=credential["ca"])
tls.load_cert_chain("cert.pem", "key.pem")
skep = Client(base_url="https://127.0.0.77:2376", verify_ssl=tls, httpx_args={"trust_env": False})
while True:
    try:
        assert call(user_whoami).name == "eve"
        break
    except httpx.ConnectError as error:
        assert "refused" in str(error), error
        time.sleep(0.1)
assert secret_delete.sync_detailed("password", client=skep).status_code == 403
