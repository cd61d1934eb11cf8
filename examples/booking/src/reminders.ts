import type { Cairn, Recorded } from "cairn-events";
import type { Booked, Moved, ReminderDue } from "./booking.js";

const day = 24 * 60 * 60 * 1000;

/** Schedules a reminder for one day before the appointment. It fires only if the booking has not changed by then. */
export async function scheduleReminder(cairn: Cairn, event: Recorded<Booked | Moved>): Promise<void> {
  const { slot } = event.data;
  const tags = event.tags?.filter((tag) => tag.startsWith("patient:")) ?? [];
  await cairn.appendAt<ReminderDue>(
    new Date(Date.parse(slot) - day),
    event.stream,
    { type: "ReminderDue", data: { slot }, tags },
    { version: event.version, key: `reminder-${event.position}` },
  );
}
