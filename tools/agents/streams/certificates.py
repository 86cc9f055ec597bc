"""Members reject peers with bad certificates, and log the reason."""

import re
import time
from contextlib import suppress
from dataclasses import replace

from ..testbed.agent import Agent
from ..testbed.api import Refused
from ..testbed.certificates import Authority, Credentials
from ..testbed.cluster import Cluster, Setup, new_cluster
from ..testbed.network import Host
from ..testbed.report import Report
from ..testbed.system import stragglers

# An agent does not start with an expired certificate, so it gets one that expires while it runs.
VALID_SECONDS = 5


def certificates(setup: Setup, report: Report) -> None:
    """A wrong or expired certificate is rejected, with a warning that names the reason."""
    with new_cluster(setup, 0, transport="tls") as cluster:
        ours, theirs = cluster.authority, Authority(cluster.folder / "other-authority")
        # The outsider trusts both CAs. Otherwise it would abort the handshake before the member could reject it.
        both = cluster.folder / "both.pem"
        both.write_text(ours.certificate.read_text() + theirs.certificate.read_text())

        member, peer = start_pair(cluster, ours.issue())
        report.check(joins(peer, member), "the control, with a valid certificate, joins")

        for role in "client", "server":
            pair = start_pair(cluster, replace(theirs.issue(), ca=both))
            expect_refusal(*pair, role, "another CA", r"(?i)issuer|\bCA\b|authority", report)
            pair = start_pair(cluster, ours.issue(valid_seconds=VALID_SECONDS))
            time.sleep(VALID_SECONDS + 1)
            expect_refusal(*pair, role, "expired", "expired", report)
        misnamed = ours.issue(name="other.test")
        expect_refusal(*start_pair(cluster, misnamed), "server", "another name", r"\bname\b", report)

        # An agent cannot play this client: it always has a certificate, and would reject the member's name first.
        options = f"-cert {misnamed.certificate} -key {misnamed.key}"
        expect_warning_of_openssl(cluster, options, "another name", r"\bname\b", report)
        expect_warning_of_openssl(cluster, "", "no certificate", r"no certificate", report)


def start_pair(cluster: Cluster, credentials: Credentials) -> tuple[Agent, Agent]:
    """Starts a member and a peer with these credentials. A fresh member avoids the rate limit on warnings."""
    member, peer = cluster.new_agent(cluster.transport_flags()), cluster.new_agent(credentials.flags())
    peer.start()
    member.start()
    return member, peer


def joins(client: Agent, server: Agent) -> bool:
    """Returns whether either agent knows the other after an attempt to join."""
    with suppress(Refused):
        client.call("POST", "/v1/join", {"seeds": [server.address]})
    strangers = stragglers([client, server], lambda agent: len(agent.call("GET", "/v1/members")) > 1, timeout=3)
    return len(strangers) < 2


def expect_refusal(member: Agent, peer: Agent, role: str, fault: str, reason: str, report: Report) -> None:
    joined = joins(peer, member) if role == "client" else joins(member, peer)
    report.check(not joined, f"{fault}, as {role}: {'admitted' if joined else 'refused'}")
    expect_warning(member, peer.host, f"{fault}, as {role}", reason, report)


def expect_warning_of_openssl(cluster: Cluster, options: str, fault: str, reason: str, report: Report) -> None:
    member, client = cluster.new_agent(cluster.transport_flags()), cluster.network.add_host()
    member.start()
    command = f"openssl s_client -quiet -connect {member.address} {options}"
    client.spawn(*command.split(), log=member.folder / "openssl.log").wait(10)
    expect_warning(member, client, f"{fault}, as client", reason, report)


def expect_warning(member: Agent, peer: Host, label: str, reason: str, report: Report) -> None:
    def warning(agent: Agent) -> str | None:
        texts = [" ".join(map(str, fields.values())) for fields in agent.logged("WARN")]
        return next((text for text in texts if peer.ip in text and re.search(reason, text)), None)

    silent = stragglers([member], lambda agent: bool(warning(agent)), timeout=3)
    report.check(not silent, f"{label}: warning: {warning(member)}")
