// The event types of a trip, and helpers for conversation events.
import type { NewEvent, Recorded } from "cairn-events";

export type Task = { trip: string; task: string; about: string; rooms?: string[] };

export type TripWanted = { type: "TripWanted"; data: { trip: string; to: string } };
export type TaskAdded = { type: "TaskAdded"; data: Task };
export type TaskDone = { type: "TaskDone"; data: { task: string; result: string; price: number } };
export type Answer = { type: "PaymentApproved" | "PaymentRefused"; data: { by: string } };

/** Builds a message event. The web UI and `cairn read` display `meta.said` as a conversation. */
export function says(
  trip: string,
  who: string,
  text: string,
  more: { model?: string; duration?: string } = {},
): NewEvent {
  return { stream: `trip-${trip}`, type: "Said", data: { who, text }, meta: { said: [{ who, text, ...more }] } };
}

/** Returns the conversation messages in an event. */
export function saidIn({ meta }: Recorded): { who: string; text?: string; tool?: string }[] {
  return (meta?.["said"] ?? []) as { who: string; text?: string; tool?: string }[];
}
