import assert from "node:assert/strict";
import { test } from "node:test";
import { startCairn } from "cairn-events/testing";
import { type BookingEvent, book, boundary, move, type ReminderDue, type State } from "../src/booking.js";

test("the consumer group receives the reminder for the new slot", { timeout: 300_000 }, async () => {
  await using cairn = await startCairn({ definitions: "definitions" });
  // The second slot is in the past, so its timer is due immediately.
  const [from, to] = [`${new Date().getUTCFullYear() + 2}-03-05T09:00Z`, "2020-03-05T10:00Z"];
  await cairn.decide<BookingEvent, State>({
    ...boundary("1", from),
    decide: book({ patient: "7", name: "Ada", slot: from }),
  });
  await cairn.decide<BookingEvent, State>({ ...boundary("1", to), decide: move(to, "a") });

  const received = new AbortController();
  const slots: string[] = [];
  const working = cairn.work<ReminderDue>(
    "reminders",
    (event) => {
      slots.push(event.data.slot);
      received.abort();
    },
    { signal: received.signal },
  );
  await assert.rejects(working, (error) => error === received.signal.reason);
  assert.deepEqual(slots, [to]);
});
