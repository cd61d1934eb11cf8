// The stream view. It shows the entity's state: its projection row, or else the merged data of its events.
import { actionList } from "./actions.js";
import { changed, links, to } from "./address.js";
import { ask, noneIfRefused, Problem, path, send } from "./api.js";
import { timeIn, today } from "./asof.js";
import { isStateless } from "./difference.js";
import { h, show } from "./dom.js";
import { complaint } from "./later.js";
import { categoryOf } from "./named.js";
import { processView } from "./process.js";
import { isProcess, processOf, runsProcesses } from "./processes.js";
import { projectionsOf, rowsNamed } from "./related.js";
import { mayAdminister } from "./rights.js";
import { newestOfRow, ofRow, ofStream, stepsWanted, withRow } from "./steps.js";
import { rowsChanged } from "./streamrows.js";
import { Talk } from "./talk.js";
import { timeline } from "./timeline.js";
import { number } from "./words.js";

/** @typedef {Awaited<ReturnType<typeof rowsNamed>>} Rows */

// Special values that replace a projection name in the URL.
const [merged, asProcess] = ["$merged", "$process"];

/** @type {import("./main.js").View} */
export function stream(frame) {
  const { place, who, signal } = frame;
  const name = place.path[1] ?? "";
  frame.title(name);
  /** @type {ReturnType<typeof timeline> | undefined} */
  let update;
  begin().catch((error) => signal.aborted || show(frame.root, complaint(error)));
  // Rebuild the view for a different time, because the stream may have had other rows then.
  return (next) => [timeIn(place), ""].includes(timeIn(next)) && (update?.(next) ?? false);

  async function begin() {
    const isOwn = name.startsWith("$");
    const [rows, isBegun] = isOwn
      ? [[], false]
      : await Promise.all([rowsOf(name, who, timeIn(place), signal), beginsProcess(name, signal)]);
    if (signal.aborted) return;
    const process = isBegun || rows.some(({ state }) => isProcess(state)) ? [asProcess] : [];
    const telling = rows.filter((one) => "failed" in one || !isStateless(one.state)).map((one) => one.projection);
    const all = [...new Set([...process, ...telling, merged, ...rows.map(({ projection }) => projection)])];
    const shown = all.find((one) => one === place.query.get("of")) ?? all[0];
    const links = all.length > 1 && tabs(place, all, shown);
    const row = rows.find(({ projection }) => projection === shown);
    update = shown === asProcess ? processView(frame, name, links) : asState(frame, name, row, links);
  }
}

/**
 * The rows keyed by a stream's name, now or at the time `then`.
 * @param {string} name @param {import("./main.js").Identity} who @param {string} then @param {AbortSignal} signal
 */
async function rowsOf(name, who, then, signal) {
  const projections = await projectionsOf(who, signal);
  const [now, past] = await Promise.all([
    rowsNamed(name, projections, "", signal),
    then ? rowsNamed(name, projections, then, signal) : [],
  ]);
  const rowNow = (/** @type {string} */ projection) => now.find((row) => row.projection === projection);
  return [...past, ...now]
    .filter((row, i, all) => all.findIndex(({ projection }) => projection === row.projection) === i)
    .map(({ failed: _, ...row }) => {
      const failed = rowNow(row.projection)?.failed; // always show the current failure status
      return failed ? { ...row, failed } : row;
    });
}

/**
 * Whether a stream belongs to a workflow. It checks the first event, because finished workflows have no row.
 * A workflow whose first step keeps failing has no event either, so only its group knows it.
 * @param {string} name @param {AbortSignal} signal
 */
async function beginsProcess(name, signal) {
  const query = { limit: 1, preview: 1, consistency: "local" };
  const page = await ask(path`/v1/streams/${name}/events`, { query, signal }).catch(noneIfRefused);
  if (page) return ["Begun", "Ended"].some((type) => page.events[0]?.type === `${categoryOf(name)}.${type}`);
  const local = { query: { consistency: "local" }, signal };
  const group = await ask(path`/v1/groups/${categoryOf(name)}`, local).catch(noneIfRefused);
  return Boolean(group && runsProcesses(group) && (await processOf(group, name, signal).catch(noneIfRefused)));
}

/** @param {import("./main.js").Frame} frame @param {string} name @param {Rows[number] | undefined} row @param {import("./dom.js").Child} tabs */
function asState(frame, name, row, tabs) {
  const { place, who, signal } = frame;
  const isOwn = name.startsWith("$");
  const talk = new Talk(name, who, signal);
  const others = h("div", { class: "its-rows" });
  const newestRow = row && newestOfRow(row.projection, name, signal);
  let last = 0;

  /** @param {number} until */
  async function steps(until) {
    const most = stepsWanted(place);
    const [found, folded] = await Promise.all([
      ofStream(name, until, most, signal),
      row && ofRow(row.projection, name, until, most, signal),
    ]);
    await talk.read(found);
    if (until === 0 && !isOwn) showBeside(found.steps);
    return folded ? withRow(found, folded) : found;
  }

  /** @param {import("./steps.js").Step[]} steps */
  function showBeside(steps) {
    const newest = steps.at(-1)?.position ?? 0;
    if (newest <= last) return;
    last = newest;
    rowsChanged(newest, (projection, key) => key === name && projection === row?.projection, signal).then(
      (changes) => show(others, changes.some(Boolean) && h("h2", null, "Rows that its last event changed"), changes),
      () => show(others), // the event panel shows the error
    );
  }

  const category = h("a", { href: to(["log"], { category: categoryOf(name) }) }, h("bdi", null, categoryOf(name)));
  return timeline(frame, {
    name,
    about: [
      "Stream of ",
      category,
      row
        ? [", as its row in ", h("a", { href: links.projection(row.projection) }, row.projection)]
        : ", the data of its events merged",
    ],
    above: [
      tabs,
      row?.failed &&
        h(
          "p",
          { class: "problem" },
          `The row has stopped at event ${number(row.failed.position)}: ${row.failed.reason}`,
          today(),
        ),
      !row && talk.element, // without a row, the conversation is the best summary of the stream
    ],
    context: [row && talk.element, others],
    below: !isOwn && actionList(who, signal, { stream: name, few: true }),
    missing: mayAdminister(who)
      ? "There is no such stream now."
      : "There is no such stream now. If it was deleted, an administrator sees here who did that, and when.",
    list: to(["state"], { prefix: name }),
    state: row ? path`/v1/projections/${row.projection}/rows/${name}` : path`/v1/streams/${name}/state`,
    isRow: row !== undefined,
    steps,
    shows: (position) => {
      talk.until(position);
      others.hidden = position !== Number.POSITIVE_INFINITY; // these rows reflect only the current state
    },
    newest: async () => {
      const version = await versionOf(name, signal);
      return version && version + ((await newestRow?.()) ?? 0);
    },
  });
}

/**
 * Tabs for the available views of a stream's state.
 * @param {import("./address.js").Place} place @param {string[]} all @param {string | undefined} shown
 */
const tabs = (place, all, shown) =>
  h(
    "nav",
    { class: "tabs", "aria-label": "State shown" },
    all.map((of) =>
      h(
        "a",
        {
          href: changed(place, { of, plot: null, at: null, with: null, event: null }),
          "aria-current": of === shown && "page",
        },
        of === merged ? "Merged data" : of === asProcess ? "Timeline" : of,
      ),
    ),
  );

/** The version of a stream, or 0 if it does not exist. @param {string} name @param {AbortSignal} signal */
async function versionOf(name, signal) {
  try {
    const { headers } = await send(path`/v1/streams/${name}`, {
      method: "HEAD",
      query: { consistency: "local" },
      signal,
    });
    return Number(headers.get("ETag")?.replace(/\D/g, ""));
  } catch (error) {
    if (error instanceof Problem && error.status === 404) return 0;
    throw error;
  }
}
