"""The OpenAPI document that an agent serves."""

import json

from ..testbed.cluster import Setup, new_cluster
from ..testbed.report import Report
from ..testbed.system import run


def openapi(setup: Setup, report: Report) -> None:
    """openapi-spec-validator accepts /v1/openapi.json."""
    with new_cluster(setup, 1, with_keyring=True) as cluster:
        cluster.start()
        document = cluster.agents[0].call("GET", "/v1/openapi.json")
    file = setup.folder / "openapi.json"
    file.write_text(json.dumps(document, indent=2))
    run("openapi-spec-validator", file)
    report.check(True, f"a valid document of OpenAPI {document['openapi']} with {len(document['paths'])} paths")
