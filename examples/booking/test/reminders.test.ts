import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { startCairn } from "cairn-events/testing";
import { type Booked, book, boundary, type Moved, move } from "../src/booking.js";
import { scheduleReminder } from "../src/reminders.js";

test("only the latest slot gets a reminder, even after redelivery", { timeout: 300_000 }, async () => {
  await using cairn = await startCairn();
  // Both slots are in the past, so their timers are due immediately.
  const [from, to] = ["2020-03-05T09:00Z", "2020-03-05T10:00Z"];
  await cairn.decide({ ...boundary("1", from), decide: book({ patient: "7", name: "Ada", slot: from }) });
  await cairn.decide({ ...boundary("1", to), decide: move(to, "a") });

  const events = await cairn.read<Booked | Moved>("booking-1").toArray();
  for (const event of [...events, ...events]) {
    await scheduleReminder(cairn, event);
    while ((await cairn.timers().toArray()).length > 0) await setTimeout(20);
  }

  const reminders = await cairn.read({ type: "ReminderDue" }).toArray();
  assert.deepEqual(
    reminders.map((event) => event.data),
    [{ slot: to }],
  );
});
