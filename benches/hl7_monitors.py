#!/usr/bin/env python3
"""Measures a gateway's CPU and memory while SIMULATED HL7 monitors each send one message a second.

Usage: hl7_monitors.py GATEWAY [MONITORS [SECONDS]]
The reference is python-hl7's server in the same run, which parses and acknowledges each message but stores nothing.
"""

import asyncio
import itertools
import json
import os
import resource
import socket
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

SIGNS = [
    (147842, 75, 264864),
    (149530, 75, 264864),
    (150456, 96, 262688),
    (151578, 15, 264928),
    (150037, 115, 266016),
    (150038, 70, 266016),
    (150039, 85, 266016),
    (150087, 8, 266016),
]
NUMBERS: defaultdict[int, Iterator[int]] = defaultdict(itertools.count)
REFERENCE = """
import asyncio, hl7.mllp
async def serve(reader, writer):
    try:
        while True:
            writer.writemessage((await reader.readmessage()).create_ack())
    except asyncio.IncompleteReadError:
        pass
async def main():
    server = await hl7.mllp.start_hl7_server(serve, host="127.0.0.1", port=0, backlog=1024)
    print(server.sockets[0].getsockname()[1], flush=True)
    await server.serve_forever()
asyncio.run(main())
"""


def message(bed: int, number: int) -> bytes:
    """Consecutive numbers give different values, so that two messages of one second do not count as a resend."""
    rows = "".join(
        f"OBX|{at}|NM|{code}^SIGN^MDC|1.1.1.{code}|{value + (bed + number // at) % 5}|{unit}^UNIT^MDC|||||R|||||||M{bed}\r"
        for at, (code, value, unit) in enumerate(SIGNS, 1)
    )
    sent = time.strftime("%Y%m%d%H%M%S+0000", time.gmtime())
    return f"\x0bMSH|^~\\&|Monitor||||{sent}||ORU^R01|1|T|2.6\rPID|||{bed}\rPV1||I|A^^{bed}\rOBR|1\r{rows}\x1c\r".encode()


async def send(port: int, monitors: int, seconds: int) -> list[float]:
    """Returns the time to the answer of each accepted message."""
    began, waits = time.monotonic(), []

    async def monitor(bed: int) -> None:
        await asyncio.sleep(bed / monitors)
        reader, writer = await asyncio.open_connection("127.0.0.1", port)
        for second in range(seconds):
            await asyncio.sleep(began + second + bed / monitors - time.monotonic())
            sent = time.monotonic()
            writer.write(message(bed, next(NUMBERS[bed])))
            if b"MSA|AA" in await asyncio.wait_for(reader.readuntil(b"\x1c\r"), 60):
                waits.append(time.monotonic() - sent)
        writer.close()

    await asyncio.gather(*map(monitor, range(1, monitors + 1)))
    return sorted(waits)


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def reference_cost(monitors: int) -> float:
    with subprocess.Popen([sys.executable, "-c", REFERENCE], stdout=subprocess.PIPE) as server:
        assert server.stdout
        port, before = int(server.stdout.readline()), cpu_seconds(server.pid)
        count = len(asyncio.run(send(port, min(monitors, 200), 10)))
        cost = (cpu_seconds(server.pid) - before) / count
        server.terminate()
    return cost


def assign(home: Path, bed: int) -> None:
    with socket.socket(socket.AF_UNIX) as link:
        link.settimeout(60)
        link.connect(os.path.relpath(next(path for path in home.rglob("*") if path.is_socket())))
        link.sendall(json.dumps({"verb": "hl7_assign", "name": f"A-{bed}", "patient": f"P{bed:03}"}).encode() + b"\n")
        link.recv(4096)


def measure(program: str, monitors: int, seconds: int, home: Path) -> None:
    def ask(*words: str) -> str:
        return subprocess.run([program, *words, "--data-dir", home / "data"], check=True, capture_output=True, text=True).stdout

    (home / "gateway.toml").write_text(
        "[hl7]\nlisten = '127.0.0.1:0'\n[[hl7.peer]]\nname = 'ward'\naddress = '127.0.0.1'\ninterval = '1s'"
    )
    (home / "patients.csv").write_text("name\n" + "".join(f"Patient {bed}\n" for bed in range(monitors)))
    flags = [
        "--id",
        "D001",
        "--create",
        "--headless",
        "--listen",
        "127.0.0.1:0",
        "--wearable-listen",
        "127.0.0.1:0",
        "--web",
        "off",
    ]
    gateway = subprocess.Popen(
        [program, *flags, "--data-dir", home / "data", "--config", home / "gateway.toml"], stdout=subprocess.DEVNULL
    )
    try:
        time.sleep(3)
        port = int(json.loads(ask("status", "--json"))["hl7"]["listen"].split(":")[1])
        ask("import", "patients", str(home / "patients.csv"), "--yes")
        asyncio.run(send(port, monitors, 1))
        for bed in range(1, monitors + 1):
            assign(home, bed)
        accepted, before = len(asyncio.run(send(port, monitors, 10))), cpu_seconds(gateway.pid)
        waits = asyncio.run(send(port, monitors, seconds))
        cpu, status = cpu_seconds(gateway.pid) - before, Path(f"/proc/{gateway.pid}/status").read_text()
        stored = json.loads(ask("status", "--json"))["samples_stored"] - accepted
    finally:
        gateway.terminate()
        gateway.wait()
    cost, reference = cpu / len(waits), reference_cost(monitors)
    print(f"{monitors} monitors, {seconds} s: {len(waits)} of {monitors * seconds} messages accepted, {stored} samples stored")
    print(f"CPU {cpu / seconds:.2f} cores, {cost * 1e6:.0f} us per message, {cost / reference:.2f} of the reference")
    peak, files = (int(status.split(name)[1].split()[0]) * 1024 / 1e6 for name in ("VmHWM:", "RssFile:"))
    print(f"peak memory {peak:.0f} MB, including {files:.0f} MB of program files")
    print(f"acknowledged after {waits[len(waits) // 2] * 1e3:.0f} ms, p99 {waits[len(waits) * 99 // 100] * 1e3:.0f} ms")
    if not len(waits) == stored == monitors * seconds:
        sys.exit("Not every message was accepted and stored.")
    if monitors <= 1_000 and (cpu / seconds > 0.25 or peak > 100):
        sys.exit("The goal of a quarter of a core and 100 MB for 1,000 monitors is missed.")


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    sizes = [int(size) for size in sys.argv[2:]]
    # The default temporary folder may be in memory, where commits are unrealistically fast.
    with tempfile.TemporaryDirectory(dir=Path(sys.argv[1]).parent) as folder:
        measure(sys.argv[1], (sizes or [1_000])[0], (sizes[1:] or [150])[0], Path(folder).resolve())
