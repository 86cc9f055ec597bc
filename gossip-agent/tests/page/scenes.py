"""What the demonstration cannot show: many members, equal names, refusals and hidden tabs."""

import time

from stage import Stage, member

STATE = "document.getElementById('link')?.dataset.state"
HIDE = """Object.defineProperty(document, 'hidden', { get: () => %s, configurable: true });
    document.dispatchEvent(new Event('visibilitychange'));"""
FOREIGN = "performance.getEntriesByType('resource').filter((file) => !file.name.startsWith(location.origin)).length"


def text(selector):
    return f"document.querySelector('{selector}')?.innerText"


def number(selector):
    return f"document.querySelectorAll('{selector}').length"


def expect(browser, script, what):
    browser.wait(script, 10, what)


def past(kind, subject, ago=0):
    """Returns an event of the time before the page was opened."""
    now = int(time.time() * 1000)
    return {"time": now - ago * 1000, "kind": kind, "text": f"{kind}: {subject['name']}", "member": subject}


def cluster():
    """Returns a cluster with a suspect, and a dead member with the name of a live one."""
    members = [member(place, f"web-{place}") for place in range(1, 21)]
    members[1] |= {"status": "suspect", "since_s": 1.0}
    members[2] |= {"status": "dead", "since_s": 400.0, "name": "web-4"}
    return members


def check_trouble(browser, pictures):
    members = cluster()
    stage = Stage(members, [past("member-up", members[0], 200_000), past("member-failed", members[2], 60)])
    stage.keys = [{"key": {"text": "k" * 250}, "value": {"text": "<b>" * 500}, "owner": members[0]["id"]}]
    failure = {"key": {"text": "gossip/health/api"}, "value": {"text": "<b>refused"}}
    stage.checks = [failure | {"owner": members[place]["id"]} for place in (2, 4)]
    browser.open(stage.address)
    expect(browser, f"{STATE} === 'live'", "the page is live")
    expect(browser, f"{text('#events li[data-kind=member-failed]')}?.includes('web-4 (')", "past events have names")
    expect(browser, f"{number('#events section')} === 2", "events are grouped by day")
    for place in ("#zones", "#verdicts"):
        expect(browser, f"{text(f'{place} [data-state=dead]')}?.includes('for 6\u00a0min')", "a member is dead since its death")
    titles = "[...document.querySelectorAll('#zones .name')].map((name) => name.innerText)"
    expect(browser, f"{titles}.filter((title) => title.startsWith('web-4 (')).length === 2", "equal names have ids")
    expect(browser, f"{text('#agreement')}.startsWith('A suspect')", "nobody agrees on a suspect")
    expect(browser, f"{text('#seal-notes')}.includes('read and forge')", "plaintext is a risk")
    expect(browser, f"{text('#keys td')}?.startsWith('<b>')", "values stay text")
    expect(browser, f"{text('#checks .why')} === '<b>refused' && {text('#checks h2')} === 'api on web-5'", "a check says why")
    expect(browser, f"{number('#checks article')} === 1", "a dead member has no failing check")
    expect(browser, "!document.getElementById('finder').hidden", "many members can be searched")
    for width in (390, 900, 1440):
        browser.look(width, 900, "light")
        expect(browser, "[...document.querySelectorAll('.panels > section')].every((it) => it.scrollWidth <= it.clientWidth)",
               f"no panel covers another at {width} pixels")
        if pictures:
            browser.picture(f"{pictures}/trouble-{width}.png")
    if browser.run(FOREIGN):
        raise AssertionError("the page asks other hosts")
    check_changes(browser, stage)
    check_keyboard(browser)
    check_hidden_tab(browser, stage)


def check_changes(browser, stage):
    """A change comes with its event: the page asks for no list."""
    before = stage.asked.count("/v1/members?stale=true")
    # The list still has the member, so only the event can remove it.
    stage.tell("member-forgotten", "web-4 is forgotten", id=stage.members[2]["id"])
    expect(browser, f"{number('#zones button')} === 19", "a forgotten member goes")
    del stage.members[2]
    if stage.asked.count("/v1/members?stale=true") > before + 1:
        raise AssertionError("a forgotten member costs a list of all")
    stage.keys = [{"key": {"text": "greeting"}, "value": {"text": "hello"}}]
    stage.checks = []
    stage.tell("key", "greeting is set")
    expect(browser, "document.getElementById('checks').hidden", "a check that passes goes")
    expect(browser, f"{text('#keys td')} === 'hello'", "a changed key appears")
    owner = stage.members[3]
    stage.keys[0] |= {"owner": owner["id"], "owner_status": "dead", "ttl_ms": 90_000}
    stage.tell("member-updated", "an owner has changed", member=owner)
    expect(browser, f"/which is dead; expires in 1.min$/.test({text('#keys .note')})", "a key shows its dead owner")
    stage.keys[0]["ttl_ms"] = 30_000
    expect(browser, f"/expires in 30.s$/.test({text('#keys .note')})", "a TTL runs down without an event")


def check_keyboard(browser):
    browser.run("document.querySelector('#zones button[tabindex=\"0\"]').focus()")
    for key, code in (("ArrowRight", 39), ("Enter", 13)):
        press = {"key": key, "windowsVirtualKeyCode": code} | ({"text": "\r"} if key == "Enter" else {})
        browser.call("Input.dispatchKeyEvent", type="keyDown", **press)
        browser.call("Input.dispatchKeyEvent", type="keyUp", **press)
    expect(browser, f"{text('#member[open] h2')} === {text('#zones li:nth-child(2) .name')}", "keys open the second member")
    browser.run("document.getElementById('member').close()")


def check_hidden_tab(browser, stage):
    """A hidden tab holds no connection, and misses nothing."""
    browser.run(HIDE % "true")
    end = time.monotonic() + 10
    while stage.streams:
        if time.monotonic() > end:
            raise TimeoutError("a hidden tab keeps its stream")
        time.sleep(0.1)
    stage.tell("warning", "told to nobody")
    browser.run(HIDE % "false")
    lines = "[...document.querySelectorAll('#events li')].filter((line) => line.innerText.includes('%s')).length"
    expect(browser, f"{STATE} === 'live' && {lines % 'told to nobody'} === 1 && {lines % 'is forgotten'} === 1",
           "a tab that is shown again catches up")


def check_isolation(browser):
    """The page explains an isolation, and only a click makes the members probe each other."""
    members = [member(1, "anna"), member(2, "ben", "suspect"), member(3, "carol", "suspect")]
    stage = Stage(members, [past("member-updated", members[0]) | {"text": "anna removed tag api"}])
    stage.isolated = True
    stage.problems = [{"code": "isolated", "cause": "<b>nobody responds", "action": "check <i>it"}]
    silent = {"answered": False, "probing": "no-report",
              "links": {"working": 0, "unprobed": 1, "missing": [], "small_only": []}}
    own = {"name": "anna", "answered": True, "probing": "done",
           "links": silent["links"] | {"unprobed": 0, "missing": ["ben", "carol"]}}
    stage.reachability = [own, silent | {"name": "ben"}, silent | {"name": "carol"}]
    browser.open(stage.address)
    expect(browser, f"/<b>nobody responds.*check <i>it/s.test({text('#problems')})", "the page explains the isolation")
    expect(browser, f"{text('#events li')}?.endsWith('anna removed tag api')", "an update says what changed")
    if "/v1/reachability" in stage.asked:
        raise AssertionError("the page probes without a click")
    browser.run("document.getElementById('reach').click()")
    for line in ("0 of 3 links work, 1 not probed.", "anna has no link to ben and carol.",
                 "ben and carol did not report (no answer)."):
        expect(browser, f"{text('#reachability')}.includes('{line}')", line)


def check_presumed_death(browser):
    stage = Stage([member(1, "anna"), member(2, "ben", "dead")])
    stage.evidence = {"presumed": True, "connection": "refused", "accusers": []}
    browser.open(stage.address)
    reason = "Presumed dead while this agent was isolated. Its host refused a connection."
    expect(browser, f"{text('#verdicts .why')} === '{reason}'", "the card gives the evidence")


def check_refusals(browser):
    stage = Stage([member(1, "anna")])
    stage.refusal = (403, "the header Host must name this machine")
    browser.open(stage.address)
    expect(browser, f"{text('#refusal')}?.includes('Host must name this machine.')", "the page says why it is refused")
    expect(browser, "document.title.startsWith('(!)')", "the title of the tab warns")
    if not browser.run("document.getElementById('login').hidden"):
        raise AssertionError("a form asks for a token that would not help")
    stage.refusal = (401, "a token is missing")
    expect(browser, "!document.getElementById('login').hidden", "the page asks for a token")
    browser.run("document.getElementById('token').value = 'copied…'; document.getElementById('login').requestSubmit()")
    expect(browser, f"{text('#refused')}.startsWith('A token cannot contain')", "the page asks again after a token that cannot be")
    stage.refusal = None
    browser.run("document.getElementById('token').value = 'right'; document.getElementById('login').requestSubmit()")
    expect(browser, f"{STATE} === 'live' && {text('#summary')} === 'This agent is the only member.'", "the token opens the page")
    # The browser reports each refusal.
    browser.errors = [error for error in browser.errors if "status of 40" not in error]


def check_scenes(browser, pictures):
    browser.look(1440, 900, "light")
    check_trouble(browser, pictures)
    check_isolation(browser)
    check_presumed_death(browser)
    check_refusals(browser)
    print("the scenes are right")
