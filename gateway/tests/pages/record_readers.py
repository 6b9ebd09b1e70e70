"""Reads one patient's exports with pandas and their FHIR resources with fhirpy, and prints what each one finds.

Arguments: the gateway's URL, a token, the patient, and the files. The FHIR server is the test's own gateway.
"""

import json
import sys
import warnings

import pandas
from fhirpy import SyncFHIRClient

warnings.filterwarnings("ignore", "Unverified HTTPS request")
url, token, patient, *files = sys.argv[1:]
COLUMNS = ["systolic pressure (mmHg)", "pulse rate (/min)", "body temperature (°C)", "oxygen flow (L/min)", "NEWS2"]


def table(file):
    rows = pandas.read_excel(file) if file.endswith(".xlsx") else pandas.read_csv(file)
    typed, samples = rows[rows["entry"] == "observation"], rows[rows["entry"] == "sample"]
    return {
        "rounds": [[None if pandas.isna(value) else float(value) for value in row] for row in typed[COLUMNS].to_numpy()],
        "times": [time.strftime("%H:%M") for time in pandas.to_datetime(typed["time"], format="ISO8601")],
        "samples": len(samples),
        "in_error": int((samples["outcome"] == "entered in error").sum()),
        "heart_rates": int(samples["heart rate (/min)"].count()),
        "notes": list(rows[rows["entry"] == "note"]["text"]),
    }


client = SyncFHIRClient(f"{url}/fhir", authorization=f"Bearer {token}", requests_config={"verify": False})
observations = client.resources("Observation").search(patient=patient).sort("-date")
pressures = observations.search(code="85354-9", status="final")
heart_rates = observations.search(code="8867-4", **{"device:missing": "false"})
print(
    json.dumps(
        {
            "tables": [table(file) for file in files],
            "latest": pressures.first()["component"][0]["valueQuantity"]["value"],
            "pressures": [one["component"][0]["valueQuantity"]["value"] for one in pressures.fetch_all()],
            "measured": sorted({one["status"] for one in heart_rates.fetch_all()}),
            "by_number": [one.id for one in client.resources("Patient").search(identifier="0042").fetch_all()],
        }
    )
)
