"""`stack.py NAME FILE` deploys a Compose model, and rolls it back if it fails.

`stack.py NAME --remove` removes the stack with its volumes.
"""

import json
import os
import ssl
import sys
from pathlib import Path
from types import SimpleNamespace

from skep_client import Client
from skep_client.api.stack import stack_delete, stack_deploy, stack_rollback

name, file = sys.argv[1:]
certs = Path(os.environ["SKEP_CERTS"])
tls = ssl.create_default_context(cafile=certs / "ca.pem")
tls.load_cert_chain(certs / "cert.pem", certs / "key.pem")
skep = Client(base_url=os.environ["SKEP_URL"], verify_ssl=tls, raise_on_unexpected_status=True)


def call(operation, **arguments):
    response = operation.sync_detailed(name, client=skep, **arguments)
    if response.status_code != 200:
        raise SystemExit(response.parsed.message)
    return response.parsed


if file == "--remove":
    for volume in call(stack_delete, volumes=True).volumes:
        print(f"{volume.action} {volume.name} on {volume.hostname}")
    sys.exit()

# `ComposeModel` builds a model in code. A file may have Compose's short forms, so send it as it is.
model = SimpleNamespace(to_dict=lambda: json.loads(Path(file).read_text()))
deployment = call(stack_deploy, body=model, wait=True)
print(f"{deployment.deployment_id}: {deployment.status}")
if deployment.status == "failed":
    print(f"{deployment.cause.service_name}: {deployment.cause.text}")
    if deployment.rollback_to:
        rollback = call(stack_rollback, from_=deployment.deployment_id, to=deployment.rollback_to, wait=True)
        print(f"rollback: {rollback.status}")
sys.exit(deployment.status != "converged")
