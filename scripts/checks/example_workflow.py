"""Runs the commands of examples/workflows/pull-request.yml, on the MinIO that the environment names.

    scripts/with-minio.sh python -m scripts.checks.example_workflow

The given binary stands in for the one that the workflow installs. `just try-install` installs from Git too.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml

from scripts.built import ROOT, add_binary_option

WORKFLOW = ROOT / "examples/workflows/pull-request.yml"
INSTALLATION = 'cargo install --git https://github.com/OWNER/s3mq --rev "$REVISION" --locked s3mq'
# MinIO is running already. A bench is cut to a second, so it may miss its gates, which is exit code 4.
STAND_INS = """
docker() { :; }
s3mq() { "$BINARY" "${@/#60s/1s}" || [ $? = 4 ]; }
"""
# What the summary has from `s3mq report`, and from `s3mq compare`.
SUMMARY_PARTS = ("Nothing was lost.", "95% CI")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_binary_option(parser)
    binary = os.path.abspath(parser.parse_args().binary)
    if "S3MQ_TEST_MINIO" not in os.environ:
        parser.error("run it under scripts/with-minio.sh")

    steps = yaml.safe_load(WORKFLOW.read_text())["jobs"]["messages"]["steps"]
    installation, *scripts = [step["run"] for step in steps if "run" in step]
    if installation != INSTALLATION:
        sys.exit(f"the workflow installs with `{installation}`, but we only try `{INSTALLATION}`")

    with tempfile.TemporaryDirectory() as directory:
        summary = Path(directory, "summary.md")
        variables = Path(directory, "variables")
        environment = os.environ | {"BINARY": binary, "GITHUB_STEP_SUMMARY": str(summary), "GITHUB_ENV": str(variables)}
        for script in scripts:
            subprocess.run(["bash", "-ec", STAND_INS + script], cwd=directory, env=environment, check=True)
            for line in variables.read_text().splitlines():
                name, value = line.split("=", 1)
                environment[name] = value
        text = summary.read_text()
    for part in SUMMARY_PARTS:
        if part not in text:
            sys.exit(f"the summary lacks `{part}`:\n{text}")


if __name__ == "__main__":
    main()
