// Messages on a topic that the reader chooses.

import { streamEvents } from "./api.js";
import { clock, command, count, el, find, setText, text } from "./dom.js";

const MAX_MESSAGES = 50;

export function prepareTopic(cluster) {
  let following = null;
  find("topic-form").addEventListener("submit", async (event) => {
    event.preventDefault();
    following?.abort();
    const mine = (following = new AbortController());
    const topic = find("topic").value;
    const list = find("messages");
    list.replaceChildren();
    const onEvent = (message) => {
      const member = cluster.members.get(message.origin);
      const name = member ? cluster.title(member) : (message.origin?.slice(0, 8) ?? "");
      const lost = message.messages ? count(message.messages, "message") : "some messages";
      const words = message.kind === "message" ? text(message.payload) : `${lost} lost`;
      list.prepend(el("li", {}, el("span", { class: "quiet" }, `${clock(Date.now())} ${name}`), el("span", {}, words)));
      while (list.children.length > MAX_MESSAGES) list.lastChild.remove();
    };
    const opened = () => find("topic-state").replaceChildren("Subscribed. Try: ", command("publish", topic, "hello"));
    const ended = (reason) => {
      if (following === mine) setText(find("topic-state"), `${reason} Subscribe again to continue.`);
    };
    await streamEvents(`/v1/topics/${encodeURIComponent(topic)}?stale=true`, { opened, onEvent, signal: mine.signal })
      .then(() => ended("The stream was closed."), (error) => ended(error.message));
  });
}
