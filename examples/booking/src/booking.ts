// The business rules. They do no I/O, so their tests need no cluster.
import { isDeepStrictEqual } from "node:util";
import type { DecisionModel, Erasable, NewEvent, TimerChange } from "cairn-events";
import type { EventData } from "./events.js";
import { Refusal } from "./refusal.js";

export type Details = EventData["AppointmentBooked"];
export type Booked = { type: "AppointmentBooked"; data: Details };
export type Moved = { type: "AppointmentMoved"; data: EventData["AppointmentMoved"] };
export type ReminderDue = { type: "ReminderDue"; data: EventData["ReminderDue"] };
export type BookingEvent = Erasable<Booked | Moved | ReminderDue>;
type Writes = (NewEvent<BookingEvent> | TimerChange)[];

export interface State {
  /** The request that created this booking. */
  original?: Details;
  /** The target slot of each move of this booking, by idempotency key, oldest first. */
  moves: Map<string, string>;
  /** The streams of other bookings that hold the requested slot. */
  holders: Set<string>;
  erased: boolean;
}

export const streamOf = (id: string) => `booking-${id}`;

/** Selects and folds the events that determine whether a booking may take a slot. */
export function boundary(id: string, slot: string): DecisionModel<BookingEvent, State, () => State> {
  return {
    streams: [streamOf(id)],
    query: [{ types: ["AppointmentBooked", "AppointmentMoved"], tags: [`slot:${slot}`] }],
    begin: () => ({ moves: new Map(), holders: new Set(), erased: false }),
    fold(state, event) {
      if (event.stream !== streamOf(id)) {
        if (!event.erased && event.data.slot === slot) state.holders.add(event.stream);
        else state.holders.delete(event.stream);
        return state;
      }
      if (event.erased) state.erased = true;
      else if (event.type === "AppointmentBooked") state.original = event.data;
      else if (event.type === "AppointmentMoved") state.moves.set(event.id, event.data.slot);
      return state;
    },
  };
}

/** Creates a booking. Repeating the request changes nothing. */
export function book(details: Details) {
  return (state: State): Writes => {
    if (state.erased) throw new Refusal(410, "the booking was erased");
    if (isDeepStrictEqual(state.original, details)) return [];
    if (state.original) throw new Refusal(422, "another booking has this ID; use a new one");
    if (state.holders.size > 0) throw new Refusal(409, "the slot is taken; choose another one");
    const tags = [`patient:${details.patient}`, `slot:${details.slot}`];
    return [{ type: "AppointmentBooked", data: details, tags }, reminder(details.patient, details.slot)];
  };
}

/** Moves a booking to another slot. Repeating the request with the same key changes nothing. */
export function move(slot: string, key: string) {
  return (state: State): Writes => {
    if (state.erased) throw new Refusal(410, "the booking was erased");
    if (!state.original) throw new Refusal(404, "no such booking");
    if (state.moves.get(key) === slot) return [];
    if (state.moves.has(key)) throw new Refusal(422, "another move has this Idempotency-Key; use a new one");
    if (state.holders.size > 0) throw new Refusal(409, "the slot is taken; choose another one");
    const from = [...state.moves.values()].at(-1) ?? state.original.slot;
    if (from === slot) throw new Refusal(409, "the booking already has this slot");
    const tags = [`patient:${state.original.patient}`, `slot:${from}`, `slot:${slot}`];
    return [{ type: "AppointmentMoved", id: key, data: { slot }, tags }, reminder(state.original.patient, slot)];
  };
}

const day = 24 * 60 * 60 * 1000;

/** Returns a timer for one day before the appointment. A later move stops it. */
function reminder(patient: string, slot: string): TimerChange {
  const due: NewEvent<ReminderDue> = { type: "ReminderDue", data: { slot }, tags: [`patient:${patient}`] };
  return { timer: { when: new Date(Date.parse(slot) - day), events: due, unless: { type: "AppointmentMoved" } } };
}
