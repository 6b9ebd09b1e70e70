#!/usr/bin/env python3
"""Measures the real programs, with SIMULATED signals, through a throttling proxy on loopback.

Usage: slow_links.py GATEWAY_DIR CLIENT_DIR upload|download|backlog KBIT_PER_S

The proxy adds a round trip of 40 ms. The throttle starts during the transfer; a rate of 0 leaves it off.
Prints times in seconds as JSON, with null for anything that did not happen within the time limit.
"""

import asyncio
import contextlib
import json
import os
import sys
import tempfile
from pathlib import Path
from subprocess import PIPE
from time import monotonic

TIME_LIMIT = 150
THROTTLE_AFTER_BYTES = 50_000
FILE_BYTES = 200_000
BACKLOG_SAMPLES = 3_600
ONE_WAY_DELAY = 0.02
PAYLOAD, TCP_IP_HEADERS = 1_448, 52


class Link:
    """All connections share one queue in each direction."""

    def __init__(self, kbit_per_s):
        self.rate = kbit_per_s * 125
        self.fast_bytes = float("inf")
        self.queues = [asyncio.Lock(), asyncio.Lock()]
        self.connections = 0

    async def proxy(self, address):
        async def serve(reader, writer):
            self.connections += 1
            far_reader, far_writer = await asyncio.open_connection(*address.split(":"))
            with contextlib.suppress(OSError, asyncio.CancelledError):
                await asyncio.gather(self.forward(0, reader, far_writer), self.forward(1, far_reader, writer))

        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        return f"127.0.0.1:{server.sockets[0].getsockname()[1]}"

    async def forward(self, direction, reader, writer):
        later = asyncio.get_running_loop().call_later
        try:
            while data := await reader.read(1 << 16):
                async with self.queues[direction]:
                    for start in range(0, len(data), PAYLOAD):
                        if writer.is_closing():
                            return
                        packet = data[start : start + PAYLOAD]
                        self.fast_bytes -= len(packet)
                        if self.rate and self.fast_bytes < 0:
                            await asyncio.sleep((len(packet) + TCP_IP_HEADERS) / self.rate)
                        later(ONE_WAY_DELAY, writer.write, packet)
        finally:
            later(ONE_WAY_DELAY, writer.close)


class Program:
    """A process and the JSON lines that it has printed, each with its arrival time."""

    def __init__(self, process):
        self.process, self.lines = process, []
        self.reader = asyncio.create_task(self.read())

    async def read(self):
        async for line in self.process.stdout:
            with contextlib.suppress(ValueError):
                self.lines.append(json.loads(line) | {"arrived": monotonic()})

    async def wait(self, test=lambda line: True, **fields):
        deadline, seen = monotonic() + TIME_LIMIT, 0
        while monotonic() < deadline:
            for line in self.lines[seen:]:
                if fields.items() <= line.items() and test(line):
                    return line
            seen = len(self.lines)
            await asyncio.sleep(0.05)
        return None


async def measure(start, home, load, link):
    async def run(*words):
        program = await start(*words)
        await program.reader
        return program.lines

    async def pairing(*words):
        [offer] = await run("gateway", "pair", "--patient", "P001", "--json", *words)
        return "--pair", offer["code"], "--create"

    def timed(awaited):
        async def elapsed(since):
            line = await awaited
            return line and round(line["arrived"] - since, 1)

        return asyncio.create_task(elapsed(monotonic()))

    listen = "--listen", "127.0.0.1:0", "--wearable-listen", "127.0.0.1:0", "--web", "off"
    gateway = await start("gateway", "--id", "D001", "--headless", *listen)
    ports = await gateway.wait(event="listening")
    address = await link.proxy(ports["patients"])
    patient = await start("patient", "--id", "P001", "--doctor_id", "D001", "--gateway", address, *await pairing())
    await patient.wait(event="group")
    device = "wearable", "--tell-samples", "--gateway", await link.proxy(ports["wearables"])
    wearable = await start(*device, *await pairing("--wearable"), "--speed", "200" if load == "backlog" else "1")
    await wearable.wait(event="session")
    if load == "backlog":
        await run("wearable", "ctl", "network", "off")
        last = max(line.get("seq", 0) for line in wearable.lines) + BACKLOG_SAMPLES
        await wearable.wait(event="taken", seq=last)
        await run("wearable", "ctl", "stop")
        # Restart in real time, and hold the link until the device is offline again.
        async with link.queues[0]:
            wearable = await start(*device)
            await wearable.wait(event="taken")
            await run("wearable", "ctl", "network", "off")
        wearable.lines.clear()
    # Signal processing needs time to settle.
    await asyncio.sleep(30)

    picture = home / "picture.jpg"
    picture.write_bytes(b"\xff\xd8\xff".ljust(FILE_BYTES))
    link.fast_bytes = THROTTLE_AFTER_BYTES
    if load == "upload":
        patient.process.stdin.write(json.dumps({"say": "A picture", "attach": str(picture)}).encode() + b"\n")
        done = gateway.wait(step="file_came")
    elif load == "download":
        await run("gateway", "message", "A picture", "--to", "P001", "--attach", picture)
        done = patient.wait(lambda line: line["attachment"]["complete"], event="message")
    else:
        await run("wearable", "ctl", "network", "on")
        await wearable.wait(event="session")
        done = wearable.wait(lambda line: line["seq"] >= last, event="acknowledged")
    times, connections = {"transfer": timed(done)}, link.connections
    while link.fast_bytes > 0:
        await asyncio.sleep(0.01)

    times["help"] = timed(gateway.wait(event="alarm", condition="help"))
    times["emergency"] = timed(patient.wait(event="alert", text="Fire"))
    times["asystole"] = timed(gateway.wait(event="alarm", condition="no_heartbeat"))
    if load == "backlog":
        await start("wearable", "ctl", "button", "twice")
    else:
        patient.process.stdin.write(b"help\n")
    await start("gateway", "alert", "Fire", "--yes", "--json")
    await start("wearable", "ctl", "heart", "stop")
    result = {name: await time for name, time in times.items()}
    result["reconnections"] = link.connections - connections
    if load == "backlog":
        acknowledged = [line["seq"] for line in wearable.lines if line["event"] == "acknowledged"]
        result["samples"] = max(acknowledged, default=0) - min(acknowledged, default=0)
    return result


async def main(gateway_dir, client_dir, load, kbit_per_s):
    processes = []

    async def start(name, *words):
        path = Path(gateway_dir if name == "gateway" else client_dir, name)
        process = await asyncio.create_subprocess_exec(path, *words, stdin=PIPE, stdout=PIPE)
        processes.append(process)
        return Program(process)

    with tempfile.TemporaryDirectory() as home:
        os.environ.update(
            VITALWARD_HOME=home,
            VITALWARD_MDNS="off",
            VITALWARD_PROVISION_LISTEN="127.0.0.1:0",
            VITALWARD_MACHINE_ID="/proc/sys/kernel/random/boot_id",
            PULSE_SERVER="none",
        )
        try:
            measuring = measure(start, Path(home), load, Link(int(kbit_per_s)))
            print(json.dumps(await asyncio.wait_for(measuring, 3 * TIME_LIMIT)))
        finally:
            for process in processes:
                with contextlib.suppress(ProcessLookupError):
                    process.kill()
                await process.wait()


if __name__ == "__main__":
    if len(sys.argv) != 5:
        sys.exit(__doc__)
    asyncio.run(main(*sys.argv[1:]))
