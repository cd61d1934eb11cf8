// Problems that need manual intervention, with one entry per cause rather than per event.

import { act } from "./act.js";
import { links, to } from "./address.js";
import { ask, path } from "./api.js";
import { badge } from "./badge.js";
import { copies, h } from "./dom.js";
import { long } from "./longtext.js";
import { decideAll, failedText } from "./parked.js";
import { at, count, distance, number } from "./words.js";

/**
 * @typedef {{ kind: string, group: string, cause: string, reason?: string, events: number, first?: string, last?: string,
 *   last_worker?: { name: string, time: string }, streams?: string[], holding?: boolean,
 *   projection: string, rows?: import("./parked.js").Failed, failure?: import("./projection.js").Failure, ofProcesses?: boolean,
 *   node?: string, task?: string }} Entry
 *   ofProcesses: its group runs processes
 */

/** Returns a key that stays the same while an entry's counts change. @param {Entry} entry */
export const keyOf = ({ kind, group, projection, node, cause, task }) =>
  `${kind} ${group ?? projection ?? node} ${cause ?? task ?? ""}`;

/**
 * @param {Entry} entry
 * @param {boolean} mayAct
 * @param {(entry: Entry) => void} retry redelivers the entry's events
 * @param {() => void} changed
 */
export function entryItem(entry, mayAct, retry, changed) {
  if (entry.kind === "stopped") return stopped(entry);
  if (entry.kind === "task") return failingTask(entry);
  if (entry.kind === "retrying") return retrying(entry);
  if (entry.kind === "failed") return failed(entry);
  return entry.kind === "parked" ? parked(entry, mayAct, retry, changed) : waiting(entry, mayAct, changed);
}

/** @param {boolean} isBad @param {import("./dom.js").Child[]} text @param {...import("./dom.js").Child} buttons */
const item = (isBad, text, ...buttons) =>
  h("li", { class: isBad && "bad" }, h("div", null, text), h("p", { class: "buttons" }, buttons));

/** Headlines for the tasks whose only job is to report a wait. @type {Record<string, string>} */
const headlines = { build: "builds are paused", "removal-deadline": "an erasure or deletion is overdue" };

/** Renders a background task that keeps failing, or that waits for an operator. @param {Entry} entry */
function failingTask({ node, task = "", reason = "", first = "" }) {
  return item(true, [
    h("span", { class: "type" }, h("bdi", null, node), `: ${headlines[task] ?? `the task ${task} is failing`}`),
    h("p", { class: "reason" }, long(reason, 2000)),
    h(
      "p",
      { class: "note" },
      "Reported ",
      h("time", { datetime: first }, distance(first)),
      ". The node continues by itself once the cause is fixed.",
    ),
  ]);
}

/** Renders a group that is paused or has no worker. @param {Entry} entry @param {boolean} mayAct @param {() => void} changed */
function waiting({ kind, group, events, first, last_worker: last, ofProcesses }, mayAct, changed) {
  const isPaused = kind === "paused";
  const command = `cairn work ${group} -- PROGRAM`;
  const resume = () => ask(path`/v1/groups/${group}/resume`, { method: "POST", body: {} }).then(changed);
  const waits = `${count(events, "event waiting", "events waiting")}${first ? `, the oldest from ${at(first)}` : ""}.`;
  return item(
    !isPaused,
    [
      h(
        "a",
        { href: links.group(group), class: "type" },
        h("bdi", null, group),
        isPaused ? " is paused" : " has no worker",
      ),
      h("p", null, last && !isPaused ? `Worker ${last.name} was last seen ${at(last.time)}. ` : "", waits),
      !isPaused &&
        h(
          "p",
          { class: "note" },
          ofProcesses ? "Start the application that runs its workflows." : ["Start one: ", h("code", null, command)],
        ),
    ],
    isPaused
      ? mayAct && act("Resume", resume, { about: group, done: `${group} resumed.` })
      : !ofProcesses && copies(command, "Copy the command"),
  );
}

/**
 * Renders the parked (dead-lettered) events that share a cause.
 * @param {Entry} entry
 * @param {boolean} mayAct
 * @param {(entry: Entry) => void} retry
 * @param {() => void} changed
 */
function parked(entry, mayAct, retry, changed) {
  const { group, events, cause, reason, streams = [], first, last, holding, ofProcesses } = entry;
  const others = events - streams.length;
  const [from, until] = [at(first ?? ""), at(last ?? "")];
  const about = `${group}: ${reason ?? "no reason"}`.slice(0, 200);
  return item(
    false,
    [
      h(
        "a",
        { href: to(["work", group], { cause }), class: "type" },
        h("bdi", null, group),
        ofProcesses
          ? `: ${events === 1 ? "a workflow needs" : "workflows need"} intervention`
          : `: ${count(events, "event")}`,
      ),
      [" ", badge("parked", "warn")],
      h("p", { class: "reason" }, long(reason ?? "The worker gave no reason.", 2000)),
      h(
        "p",
        { class: "note" },
        ofProcesses && `Stuck at ${count(events, "event")} of `,
        streamLinks(streams),
        others > 0 && ` and ${number(others)} more`,
        from === until ? `. Parked ${from}` : `. First ${from}`,
        first && [" (", h("time", { datetime: first }, distance(first)), ")"],
        from === until ? "." : `, last ${until}.`,
        holding && !ofProcesses && " Later events with the same keys are blocked.",
      ),
    ],
    mayAct && [
      act(`Retry ${number(events)}`, async () => retry(entry), {
        about,
        effect: "The events are redelivered immediately.",
      }),
      // A process cannot continue without its event, so the user must cancel or terminate it instead.
      ofProcesses
        ? h("a", { href: links.group(group), class: "button" }, "Open the workflows")
        : act("Drop", () => decideAll(entry, "drop").then(changed), {
            about,
            effect: `No worker of ${group} will handle them. They stay in the log.`,
            sure: `Drop ${number(events)} permanently`,
            done: `${count(events, "event")} of ${group} dropped.`,
          }),
    ],
  );
}

/** Renders the events of a group that keep failing, and are not parked yet. @param {Entry} entry */
function retrying({ group, events, reason = "", streams = [], first = "", last = "", ofProcesses }) {
  const what = ofProcesses
    ? count(events, "workflow keeps", "workflows keep")
    : count(events, "event keeps", "events keep");
  const others = events - streams.length;
  return item(
    false,
    [
      h("a", { href: links.group(group), class: "type" }, h("bdi", null, group), `: ${what} failing`),
      [" ", badge("retrying", "warn")],
      h("p", { class: "reason" }, long(reason, 2000)),
      h(
        "p",
        { class: "note" },
        `At ${count(events, "event")} of `,
        streamLinks(streams),
        others > 0 && ` and ${number(others)} more`,
        ". First failure ",
        h("time", { datetime: first }, distance(first)),
        ", latest ",
        h("time", { datetime: last }, distance(last)),
        ".",
      ),
    ],
    ofProcesses && h("a", { href: links.group(group), class: "button" }, "Open the workflows"),
  );
}

/** Renders the processes of a group that have failed recently. @param {Entry} entry */
function failed({ group, events, reason, streams = [], last = "" }) {
  const address = to(["work", group], { outcome: "failed" });
  const others = events - streams.length;
  return item(
    false,
    [
      h("a", { href: address, class: "type" }, h("bdi", null, group), `: ${count(events, "workflow")} failed`),
      h("p", { class: "reason" }, long(reason || "The workflow gave no reason.", 2000)),
      h(
        "p",
        { class: "note" },
        streamLinks(streams),
        others > 0 && ` and ${number(others)} more`,
        events > 1 ? ". The latest failed " : ". It failed ",
        h("time", { datetime: last }, distance(last)),
        ". Failures are listed until they are rerun, for at most 24 hours, and only among the group’s last 10,000 finished workflows.",
      ),
    ],
    h("a", { href: address, class: "button" }, "Open the failures"),
  );
}

/** @param {string[]} streams */
const streamLinks = (streams) =>
  streams.flatMap((stream, i) => [
    i > 0 && ", ",
    h("a", { href: links.stream(stream), class: "mono whole" }, h("bdi", null, stream)),
  ]);

/** Renders a projection whose rows have stopped updating until its definition is fixed. @param {Entry} entry */
function stopped({ projection, rows, failure }) {
  const address = links.projection(projection);
  return item(
    false,
    [
      h("a", { href: address, class: "type" }, h("bdi", null, projection), rows && `: ${failedText(rows)}`),
      failure &&
        h(
          "p",
          { class: "reason" },
          failure.key && [
            h("a", { href: links.row(projection, failure.key), class: "mono" }, h("bdi", null, failure.key)),
            " since ",
          ],
          h("a", { href: links.event(failure.position) }, `event ${number(failure.position)}`),
          `: ${failure.reason}`,
        ),
      h("p", { class: "note" }, "Stopped rows keep their last state. Fix the definition to rebuild all rows."),
    ],
    h("a", { href: `${address}?tab=definition`, class: "button" }, "Open the definition"),
  );
}
