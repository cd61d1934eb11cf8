import type { Recorded } from "cairn-events";
import type { ReminderDue } from "./booking.js";

/** Stands in for an email provider. Give a real one the event's ID, because an event can be delivered twice. */
export function sendReminder(event: Recorded<ReminderDue>): void {
  console.log(`reminder ${event.id}: ${event.stream} is at ${event.data.slot}`);
}
