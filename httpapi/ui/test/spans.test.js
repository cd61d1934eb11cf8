import assert from "node:assert/strict";
import { test } from "node:test";
import { spansOf } from "../page/spans.js";

const timeOf = (/** @type {number} */ second) => new Date(second * 1000).toISOString();

/** Its position is also its second. @param {number} position @param {string} type @param {any} [data] @param {any} [meta] */
const event = (position, type, data = {}, meta = {}) => ({
  position,
  time: timeOf(position),
  type,
  data,
  meta,
  stream: "",
  version: 0,
  id: "",
});

/** @param {ReturnType<typeof event>[]} events @param {ReturnType<typeof event>[]} heard @param {number[]} [failed] */
function story(events, heard, failed = []) {
  const attempts = failed.map((position) => ({ position, time: timeOf(position), reason: "busy" }));
  return spansOf("trip", events, heard, attempts).map(({ kind, name, outcome, from, to, attempts }) => {
    const seconds = [from, to].map((time) => time && Date.parse(time) / 1000).join("-");
    return [kind, name, outcome, seconds, attempts.length > 0 && `after ${attempts.length}`].filter(Boolean).join(" ");
  });
}

const begun = event(2, "trip.Begun", { after: 1 });
const booked = event(1, "Booked");

test("steps have their attempts, and waits say how they ended", () => {
  const events = [
    begun,
    event(5, "Charged"),
    event(6, "trip.Waiting", { id: "a", for: ["Paid"] }),
    event(7, "trip.Waiting", { id: "a", for: ["Paid"] }),
    event(9, "trip.Waited", { heard: 8 }),
    event(10, "trip.Waiting", { id: "b", for: ["Photos"], until: timeOf(20) }),
    event(20, "trip.Waited"),
    event(21, "trip.Started", { id: "c", step: "Seated" }),
    event(22, "trip.NotDone", { id: "c" }),
    event(23, "trip.Failed", { step: "Seated", failure: "full" }),
    event(25, "Refunded", null, { undoes: true }),
    event(26, "trip.Ended", { failure: "full" }),
  ];
  assert.deepEqual(story(events, [booked, event(8, "Paid")], [3, 4, 24]), [
    "Start Booked 2-2",
    "Step Charged done 2-5 after 2",
    "Wait Paid received Paid 6-9",
    "Wait Photos timed out 10-20",
    "Step Seated did not run 21-22",
    "Step Seated failed 22-23",
    "Undo Refunded done 23-25 after 1",
    "End Finished failed 26-26",
  ]);
});

test("a cancellation breaks off a wait, and attempts without an outcome go on", () => {
  const cancel = event(7, "trip.Woken", { cancel: "she has called" }, { told: { to: "cancel" } });
  const events = [begun, event(3, "trip.Waiting", { id: "a", for: [] }), event(8, "Refunded", null, { undoes: true })];
  assert.deepEqual(story(events, [booked, cancel], [9, 10]), [
    "Start Booked 2-2",
    "Wait Sleep interrupted 3-7",
    "Operator Cancelled by an operator 7-7",
    "Undo Refunded done 7-8",
    "Step The next step incomplete 8- after 2",
  ]);
});

test("data that is too long for a preview changes no outcome", () => {
  const long = { data: undefined, data_size: 9000, data_preview: "{" };
  const events = [
    begun,
    { ...event(3, "trip.Waited", {}, { row: { projection: "stock", key: "a" } }), ...long },
    { ...event(4, "trip.Ended"), ...long },
  ];
  assert.deepEqual(story(events, [booked]).slice(1), [
    "Wait Row a of stock condition met 3-3",
    "End Finished failed 4-4",
  ]);
});
