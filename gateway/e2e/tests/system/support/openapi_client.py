"""Generates a client from openapi.json, uses it, and validates the responses against the document."""

import json
import subprocess
import sys
from importlib import import_module, invalidate_caches
from pathlib import Path

import jsonschema
import openapi_python_client

url, name, pin, link = sys.argv[1:]
document = json.loads(Path("openapi.json").read_text())
Path("generator.json").write_text('{"post_hooks": []}')
options = "generate --path openapi.json --config generator.json --meta none --output-path generated --fail-on-warning"
subprocess.run([sys.executable, "-m", openapi_python_client.__name__, *options.split()], check=True, stdout=sys.stderr)
invalidate_caches()
models = import_module("generated.models")
client = import_module("generated").Client(url, verify_ssl=False, timeout=30, httpx_args={"trust_env": False})


def call(verb, body):
    response = import_module(f"generated.api.default.{verb}").sync_detailed(client=client, body=body)
    assert response.status_code == 200, (verb, response.content)
    operation = document["paths"]["/enter" if verb == "enter" else f"/api/{verb}"]["post"]
    schema = operation["responses"]["200"]["content"]["application/json"]["schema"]
    jsonschema.validate(json.loads(response.content), {**schema, "components": document["components"]})
    return response.parsed


user = call("enter", models.PinLogin(name=name, pin=pin))
score = call("observe", models.ObserveBody(patient="P001", observation=models.Observation(spo2=80)))
alert = call("alert", models.AlertBody(text="SIMULATED drill", wait_ms=20_000, expires_ms=60_000))

call("enter", models.LinkLogin(link=link.rsplit("#")[-1]))
arguments = {"patient": "P001", "last": 50, "limit": 5, "since_ms": 0, "until_ms": 9_000, "step_ms": 1_000}
arguments["alarm"] = call("alarms", models.AlarmsBody())[0].alarm
reads = """status patients people person clinic staff channels tokens trend wearables device_names alarm limits news2 shifts alarm_times
    alerts devices provisioning legacy own_keys conversations messages access vitals journal verify_journal backup second"""
for verb in reads.split():
    call(verb, getattr(models, verb.title().replace("_", "") + "Body").from_dict(arguments))
print(json.dumps({"role": user.role, "observed": score.patient, "reached": alert.decrypted}))
