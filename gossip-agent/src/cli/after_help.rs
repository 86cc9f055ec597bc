//! The examples and tables at the end of `--help`. They are preformatted, unlike doc comments, which clap reflows.

pub(super) const GOSSIP: &str = "\
Exit status:
  0  Success
  1  The request failed, or nothing was found
  2  Invalid arguments
  3  The agent is unreachable";

pub(super) const AGENT: &str = "\
Examples:
  gossip seal generate > gossip.key
  gossip agent --key-file gossip.key --cluster orders --join 10.0.0.1,10.0.0.2
  gossip agent --key-file gossip.key --tag api=8080 --health api=http://127.0.0.1:8080/healthz
  gossip agent --bind 127.0.0.1 --handler 'query:uptime=uptime' --http 127.0.0.1:7980
  gossip agent --config /etc/gossip/agent.toml --check";

pub(super) const MEMBERS: &str = "\
Examples:
  gossip members --status live --tag role=web
  gossip members --status suspect,dead --watch";

pub(super) const WAIT: &str = "\
Example:
  systemctl restart gossip && gossip wait --timeout 2m";

pub(super) const TAGS: &str = "\
Example:
  gossip tags role=web zone=a --remove canary";

pub(super) const KV: &str = "\
Examples:
  gossip kv set config/limit 100
  gossip kv set --own --ttl 30s load 0.7
  gossip kv get --own=web-1 load
  gossip kv watch config/
  gossip kv export keys.json
  gossip kv import keys.json";

pub(super) const PUBLISH: &str = "\
Examples:
  gossip publish deploy 'version 2 is out'
  gossip publish deploy - < manifest.json";

pub(super) const QUERY: &str = "\
Example, for agents started with --handler 'query:uptime=uptime':
  gossip query uptime --tag role=web --timeout 2s";

pub(super) const SEAL: &str = "\
To rotate a key, finish each step on all machines before starting the next:
  1. Add the new key below the old one in the key file, and run `gossip reload`.
  2. Wait until `gossip seal list` shows that no member is missing it.
  3. Move the new key to the top of the file, and run `gossip reload`.
  4. Delete the old key from the file, and run `gossip reload`.
  5. Check that `gossip seal list` no longer shows the old key.

To exclude a running machine, take these steps only on the others, without --learn-keys.
In step 2, wait until only that machine is missing the new key. Start step 3 with
`gossip seal promote NEW --force`, and step 4 with `gossip seal remove ID --force`
for every key but the new one.";

pub(super) const TOKEN: &str = "\
Examples:
  export GOSSIP_TOKEN=$(gossip token)
  gossip token --monitoring | install -m 640 -g prometheus /dev/stdin /etc/prometheus/token";

pub(super) const REACHABILITY: &str = "\
Notes in the output:
  not an agent    A node embedded in an application. Agents probe it with datagrams 81 bytes
                  below full size, and it responds with small ones. Links between two such
                  nodes are not probed.
  older version   A member that runs a release older than 0.1.4, and did not report.
  no topics       A node built without topics, which can neither probe nor be probed.
  did not report  The member's report did not arrive within 8s, with `(no answer)` if the
                  member did not respond at all. Other agents still probe its links.";

pub(super) const OWNERS: &str = "\
Example, for three replicas in different zones:
  gossip owners job-7 --count 3 --apart zone";

pub(super) const LEASE: &str = "\
Signals sent to the command and, on Linux, its descendants (times are for the default 4s lease):
  Renewals fail                 SIGTERM 1/4 of the duration before expiry (1s), and
                                SIGKILL 1/16 before expiry (250ms)
  The agent leaves or restarts  SIGTERM immediately, and SIGKILL within one duration
  The agent loses the lease     SIGTERM immediately, and SIGKILL within one duration
  The CLI is suspended          SIGKILL from a watchdog, 1/16 of the duration before expiry
  The CLI is killed             SIGKILL immediately

After the command's own exit, its process group has 5s to finish, and other descendants keep
running without the lease. If a signal asked it to exit, its children get SIGTERM and have 90s.

The exit status is the command's own, 128 plus the signal that killed it, or:
  1-3  As for other commands, if the command has not started yet
  124  The timeout expired, and the command did not run
  125  The lease was lost, and the command was stopped
  126  The command could not be run
  127  The command was not found

Examples:
  gossip lease backup -- ./backup.sh --all
  gossip lease backup --timeout 2s -- ./backup.sh
  gossip lease backup";

pub(super) const DECODE: &str = "\
Example:
  tcpdump -i any -U -w - udp port 7946 | gossip decode -";
