// A table that answers questions: it counts, chooses, sorts and sums its rows, and saves them. The address has the question.
import { here, note } from "./address.js";
import { amount } from "./amount.js";
import { places } from "./column.js";
import { chip, chooser, conditionsIn } from "./conditions.js";
import { h, show } from "./dom.js";
import { isObject } from "./json.js";
import { chosen, csv, isEmpty, kindsOf, sorted, sum, summed, textOf } from "./sheet.js";
import { line, saves } from "./value.js";
import { count, distance, exactly, number, shortened, when, zone } from "./words.js";

/** @typedef {import("./sheet.js").Sheet} Sheet @typedef {import("./sheet.js").Kind} Kind */

const first = 100; // rows that are shown at once
const further = 1000; // rows that More adds
const room = 120; // characters of a value

/**
 * @param {Sheet} sheet
 * @param {string} name of the table, and of its file
 * @param {AbortSignal} signal ends with the table
 */
export function table(sheet, name, signal) {
  const { query } = here();
  const kinds = kindsOf(sheet);
  let conditions = conditionsIn(query.get("if"));
  let [sort, isDown] = [query.get("sort") ?? "", query.has("down")];
  let shown = first;
  let answer = sheet;
  const status = h("span", { role: "status", class: "counted" });
  const chips = h("span", { class: "buttons" });
  const by = h(
    "select",
    { "aria-label": "Sum by", change: ask },
    h("option", { value: "" }, "Sum by …"),
    sheet.names.map((column, i) =>
      h("option", { value: column }, `Sum by ${kinds[i] === "time" ? "day of " : ""}${column}`),
    ),
  );
  by.value = sheet.names.includes(query.get("by") ?? "") ? (query.get("by") ?? "") : "";
  const choose = chooser(sheet, kinds, (condition) => {
    conditions = [...conditions, condition];
    ask();
  });
  const place = h("div", { class: "scrolls", role: "group", "aria-label": `Table of ${name}`, tabindex: 0 });
  const more = h("button", { type: "button", class: "quiet further", click: showMore });
  addEventListener("beforeprint", () => draw(true), { signal });
  addEventListener("afterprint", () => draw(), { signal });
  draw();
  return [
    h(
      "div",
      { class: "tools" },
      status,
      chips,
      choose,
      by,
      saves(() => csv(answer), `${name}.csv`, "CSV"),
    ),
    place,
    more,
  ];

  function ask() {
    shown = first;
    const all = conditions.length > 0 ? JSON.stringify(conditions) : null;
    note({ if: all, by: by.value || null, sort: sort || null, down: sort && isDown ? "true" : null });
    draw();
  }

  function showMore() {
    const next = shown;
    shown += further;
    draw();
    const row = place.querySelectorAll("tbody tr")[next];
    if (!(row instanceof HTMLElement)) return;
    row.tabIndex = -1;
    row.focus({ preventScroll: true });
  }

  /** @param {string} column @param {number} i */
  function order(column, i) {
    [sort, isDown] = [column, sort === column && !isDown];
    ask();
    place.querySelectorAll("button")[i]?.focus();
  }

  function draw(isPrinted = false) {
    const left = chosen(sheet, conditions);
    const found = by.value ? summed(left, kinds, sheet.names.indexOf(by.value)) : left;
    const own = by.value ? kindsOf(found) : kinds;
    const i = found.names.indexOf(sort);
    answer = i < 0 ? found : { ...found, lines: sorted(found.lines, i, own[i] ?? "text", isDown) };
    const all = count(sheet.lines.length, "row");
    status.textContent = conditions.length > 0 ? `${number(left.lines.length)} of ${all}` : all;
    show(
      chips,
      conditions.map((condition) => chip(condition, () => remove(condition))),
    );
    const heads = answer.names.map((column, j) => ({
      "aria-sort": j === i && (isDown ? "descending" : "ascending"),
      title: h(
        "button",
        { type: "button", click: () => order(column, j) },
        h("bdi", null, column),
        own[j] === "time" && h("small", null, ` ${zone()}`),
      ),
    }));
    show(place, grid(answer, own, { heads, shown: isPrinted ? answer.lines.length : shown, isPrinted }));
    more.hidden = answer.lines.length <= shown;
    more.textContent = `More: these are ${number(shown)} of ${number(answer.lines.length)}`;
  }

  /** @param {import("./sheet.js").Condition} condition */
  function remove(condition) {
    conditions = conditions.filter((one) => one !== condition);
    ask();
    choose[0]?.focus();
  }
}

/**
 * The table itself. With heads it also has the sums of all its lines.
 * @param {Sheet} sheet
 * @param {Kind[]} [kinds]
 * @param {{ heads?: { "aria-sort": string | false, title: Node }[], shown?: number, isPrinted?: boolean }} [how]
 */
export function grid(
  { names, lines },
  kinds = kindsOf({ names, lines }),
  { heads, shown = lines.length, isPrinted } = {},
) {
  if (lines.length === 0) return h("p", { class: "note" }, "None.");
  const some = lines.slice(0, shown);
  const digits = names.map((_, i) => places(some.slice(0, further).map(({ values }) => values[i])));
  /** @param {any} value @param {number} i */
  const content = (value, i) => {
    const most = isPrinted ? Number.POSITIVE_INFINITY : room;
    if (isEmpty(value)) return null;
    if (kinds[i] === "time")
      return h("time", { datetime: value, title: exactly(value) }, when(value), " ", h("small", null, distance(value)));
    const text = kinds[i] === "number" && digits[i] ? amount(value, digits[i]) : ""; // a whole number may be an id
    return isObject(value) ? line(value, most) : h("bdi", null, text || shortened(textOf(value), most));
  };
  /** @param {import("./dom.js").Child[]} cells */
  const row = (cells) =>
    h(
      "tr",
      null,
      cells.map((cell, i) =>
        i === 0
          ? h("th", { scope: "row" }, cell)
          : h("td", { class: kinds[i] !== "number" && "text", "data-name": names[i] }, cell),
      ),
    );
  const hasSums = heads && lines.length > 1 && kinds.includes("number", 1);
  return h(
    "table",
    { class: "lines rowlines" },
    h(
      "thead",
      null,
      h(
        "tr",
        null,
        names.map((name, i) =>
          h(
            "th",
            { scope: "col", class: kinds[i] !== "number" && "text", "aria-sort": heads?.[i]?.["aria-sort"] },
            heads?.[i]?.title ?? h("bdi", null, name),
          ),
        ),
      ),
    ),
    h(
      "tbody",
      null,
      some.map(({ values, head }) => row(values.map((value, i) => (i === 0 && head ? head() : content(value, i))))),
    ),
    hasSums &&
      h(
        "tfoot",
        null,
        row(
          names.map((_, i) =>
            i === 0 ? `Sum of all ${number(lines.length)}` : kinds[i] === "number" && content(sum(lines, i), i),
          ),
        ),
      ),
  );
}
