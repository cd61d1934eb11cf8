// One stream. First comes the thing that it is about: its row in a projection, or else the data of its events merged.
import { actionList } from "./actions.js";
import { changed, links, to } from "./address.js";
import { Problem, path, send } from "./api.js";
import { h, show } from "./dom.js";
import { complaint } from "./later.js";
import { isProcess, processPanel } from "./processes.js";
import { categoryOf, rowsNamed, sharing, subjectsOf } from "./related.js";
import { mayAdminister } from "./rights.js";
import { newestOfRow, ofRow, ofStream, stepsWanted, withRow } from "./steps.js";
import { rowsChanged } from "./streamrows.js";
import { Talk } from "./talk.js";
import { timeline } from "./timeline.js";
import { number } from "./words.js";

/** @typedef {Awaited<ReturnType<typeof rowsNamed>>} Rows */

const merged = "$merged"; // in an address, in the place of a projection

/** @type {import("./main.js").View} */
export function stream(frame) {
  const name = frame.place.path[1] ?? "";
  frame.title(name);
  /** @type {ReturnType<typeof timeline> | undefined} */
  let update;
  (name.startsWith("$") ? Promise.resolve([]) : rowsNamed(name, frame.who, frame.signal)).then(
    (rows) => {
      if (!frame.signal.aborted) update = begin(frame, name, rows);
    },
    (error) => frame.signal.aborted || show(frame.root, complaint(error)),
  );
  return (next) => update?.(next) ?? false;
}

/** @param {import("./main.js").Frame} frame @param {string} name @param {Rows} rows those that have its name */
function begin(frame, name, rows) {
  const { place, who, signal } = frame;
  const wanted = place.query.get("of");
  const row = wanted === merged ? undefined : (rows.find(({ projection }) => projection === wanted) ?? rows[0]);
  const process = rows.find(({ state }) => isProcess(state));
  const isOwn = name.startsWith("$");
  const talk = new Talk(name, who, signal);
  const others = h("div", { class: "its-rows" });
  const related = h("div");
  const newestRow = row && newestOfRow(row.projection, name, signal);
  let last = 0;
  let tags = "";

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
      (changes) => show(others, changes),
      () => show(others), // the event beside it says why
    );
    const all = [...new Set(steps.toReversed().flatMap(({ event }) => (event ? subjectsOf(event) : [])))];
    if (all.toSorted().join() === tags) return;
    tags = all.toSorted().join();
    sharing(name, all, who, signal).then(
      (found) => show(related, found),
      (error) => show(related, complaint(error)),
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
      rows.length > 0 && tabs(place, rows, row?.projection ?? merged),
      row?.failed &&
        h(
          "p",
          { class: "problem" },
          `The row has stopped at event ${number(row.failed.position)}: ${row.failed.reason}`,
        ),
      process && processPanel(process.projection, name, who, signal),
      others,
      talk.element,
    ],
    below: !isOwn && [related, actionList(who, signal, { stream: name, few: true })],
    missing: mayAdminister(who)
      ? "There is no such stream now."
      : "There is no such stream now. If it was deleted, an administrator sees here who did that, and when.",
    list: to(["state"], { prefix: name }),
    state: row ? path`/v1/projections/${row.projection}/rows/${name}` : path`/v1/streams/${name}/state`,
    isRow: row !== undefined,
    steps,
    shows: (position) => {
      talk.until(position);
      others.hidden = position !== Number.POSITIVE_INFINITY; // they are as of now
    },
    newest: async () => {
      const version = await versionOf(name, signal);
      return version && version + ((await newestRow?.()) ?? 0);
    },
  });
}

/** Links to the states that a stream has. @param {import("./address.js").Place} place @param {Rows} rows @param {string} shown */
const tabs = (place, rows, shown) =>
  h(
    "nav",
    { class: "tabs", "aria-label": "State shown" },
    [...rows.map(({ projection }) => projection), merged].map((of) =>
      h(
        "a",
        { href: changed(place, { of, plot: null, at: null, with: null }), "aria-current": of === shown && "page" },
        of === merged ? "Merged data" : of,
      ),
    ),
  );

/** The version of a stream; 0 = there is none. @param {string} name @param {AbortSignal} signal */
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
