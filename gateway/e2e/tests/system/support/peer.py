"""A hospital's device or backend, made of the packages ascon and paho-mqtt. Run in a broker's folder: peer.py device|backend PORT."""

import json
import os
import ssl
import sys
import time
from base64 import b64decode, b64encode
from datetime import datetime, timedelta, timezone
from pathlib import Path

import ascon
from paho.mqtt.client import CallbackAPIVersion, Client


def key_of(device):
    return bytes.fromhex(json.loads(Path("device_keys.json").read_text())[device]["key"])


def reading(number):
    # As such devices do: a time without a zone that gains a minute with each reading, and fields of their own.
    stamp = (datetime.now(timezone.utc).replace(tzinfo=None) + timedelta(minutes=number)).isoformat()
    vitals = dict(patient_id="patient_1", heart_rate=70 + number, spo2=97, bp_systolic=118, bp_diastolic=79,
                  respiratory_rate=15, etco2=37, fio2=21, temperature=36.9, wbc_count=6.4, lactate=1.2,
                  blood_glucose=101, timestamp=stamp, anomaly_score=0.0)
    device, nonce = "hospital_1_patient_1", os.urandom(16)
    sealed = ascon.encrypt(key_of(device), nonce, b"", json.dumps(vitals).encode(), "Ascon-128")
    return json.dumps(dict(device_id=device, hospital="hospital_1", ward="ward_1", encrypted=True,
                           ciphertext=b64encode(sealed).decode(), nonce=b64encode(nonce).decode(), timestamp=stamp,
                           timestamp_us=time.time_ns() // 1000, latency_encrypt_ms=1.5, latency_ml_ms=2.5))


def show(_client, _data, message):
    envelope = json.loads(message.payload)
    nonce, sealed = (b64decode(envelope[name], validate=True) for name in ("nonce", "ciphertext"))
    vitals = json.loads(ascon.decrypt(key_of(envelope["device_id"]), nonce, b"", sealed, "Ascon-128"))
    for stamp in (envelope["timestamp"], vitals["timestamp"]):
        seconds = datetime.fromisoformat(stamp.rstrip("Z")).replace(tzinfo=timezone.utc).timestamp()
        assert abs(seconds - envelope["timestamp_us"] / 1e6) < 45, stamp
    print(json.dumps(dict(topic=message.topic, qos=message.qos, envelope=envelope, vitals=vitals)))


role, port = sys.argv[1], int(sys.argv[2])
tls = ssl.create_default_context(cafile="certs/ca.crt")
tls.verify_flags |= ssl.VERIFY_X509_STRICT
tls.maximum_version = ssl.TLSVersion.TLSv1_2
client = Client(CallbackAPIVersion.VERSION2)
client.tls_set_context(tls)
if role == "device":
    client.username_pw_set("simulator", Path("simulator.password").read_text())
    client.connect("localhost", port)
    client.loop_start()
    for number in (1, 2, 3):
        client.publish("hospital/hospital_1/ward/ward_1/patient/patient_1", reading(number), qos=1).wait_for_publish(30)
    client.disconnect()
else:
    client.on_connect = lambda *_: client.subscribe("hospital/+/ward/+/patient/+", qos=1)
    client.on_subscribe = lambda *_: print(json.dumps(dict(subscribed=client.socket().version())))
    client.on_message = show
    client.connect("localhost", port)
    client.loop_forever()
