// Translates HTTP requests into calls of the Cairn client, and errors into HTTP statuses.
import type { IncomingMessage } from "node:http";
import {
  type Cairn,
  type Decision,
  InvalidRequest,
  NotFound,
  OutcomeUnknown,
  ProjectionBuilding,
  Unavailable,
} from "cairn-events";
import { type BookingEvent, book, boundary, move, type State, streamOf } from "./booking.js";
import { parseId, parseName, parseSlot, readBody } from "./input.js";
import { Refusal } from "./refusal.js";

/** A row of the projection in definitions/projections/bookings.yaml. */
export type BookingRow = { name: string; slot: string; reminded: boolean };
type Reply = { status: number; body: object };

export async function route(cairn: Cairn, request: IncomingMessage): Promise<Reply> {
  const url = new URL(request.url ?? "/", "http://localhost");
  const [, collection, id, ...rest] = url.pathname.split("/");
  switch (`${request.method} /${[collection, ":id", ...rest].join("/")}`) {
    case "PUT /bookings/:id":
      return putBooking(cairn, parseId(id, "the booking ID"), request);
    case "POST /bookings/:id/moves":
      return postMove(cairn, parseId(id, "the booking ID"), request);
    case "GET /bookings/:id":
      return getBooking(cairn, parseId(id, "the booking ID"));
    case "GET /days/:id":
      return getDay(cairn, parseId(id, "the day"));
    case "DELETE /patients/:id":
      return deletePatient(cairn, parseId(id, "the patient ID"));
    default:
      throw new Refusal(404, "no such route");
  }
}

async function putBooking(cairn: Cairn, id: string, request: IncomingMessage): Promise<Reply> {
  const body = await readBody(request);
  const details = { patient: parseId(body.patient, "patient"), name: parseName(body.name), slot: parseSlot(body.slot) };
  const decision = await cairn.decide<BookingEvent, State>({ ...boundary(id, details.slot), decide: book(details) });
  return acknowledge(decision, details.slot);
}

async function postMove(cairn: Cairn, id: string, request: IncomingMessage): Promise<Reply> {
  const key = parseId(request.headers["idempotency-key"], "the Idempotency-Key header");
  const slot = parseSlot((await readBody(request)).slot);
  const decision = await cairn.decide<BookingEvent, State>({ ...boundary(id, slot), decide: move(slot, key) });
  return acknowledge(decision, slot);
}

/** Returns 200 instead of 201 if an earlier attempt has made the change. */
function acknowledge({ appended }: Decision<unknown>, slot: string): Reply {
  return { status: appended ? 201 : 200, body: { slot } };
}

async function getBooking(cairn: Cairn, id: string): Promise<Reply> {
  const row = await cairn.row<BookingRow>("bookings", streamOf(id));
  if (row.failed) throw new Error(`the row of booking ${id} is out of date: ${row.failed.reason}`);
  return { status: 200, body: row.state };
}

async function getDay(cairn: Cairn, day: string): Promise<Reply> {
  const selection = { index: "by_slot", range: { slot: { prefix: `${day}T` } } };
  const rows = await cairn.rows<BookingRow>("bookings", selection).toArray();
  return { status: 200, body: rows.map((row) => row.state) };
}

async function deletePatient(cairn: Cairn, id: string): Promise<Reply> {
  const erasure = await cairn.erase({ tag: `patient:${id}`, reason: "requested by the patient" });
  return { status: 202, body: { erasure: erasure.id } };
}

export function errorReply(error: unknown): Reply {
  const reply = (status: number, message: string) => ({ status, body: { error: message } });
  if (error instanceof Refusal) return reply(error.status, error.message);
  if (error instanceof NotFound) return reply(404, error.message);
  if (error instanceof InvalidRequest) return reply(400, error.message);
  console.error(error);
  if (error instanceof Unavailable || error instanceof OutcomeUnknown || error instanceof ProjectionBuilding) {
    return reply(503, "temporarily unavailable; send the same request again");
  }
  return reply(500, "internal error");
}
