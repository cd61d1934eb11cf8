import { test } from "node:test";
import type { NewEvent, TimerChange } from "cairn-events";
import { erased, given } from "cairn-events/testing";
import { type BookingEvent, book, boundary, type Details, move } from "../src/booking.js";

const nine = "2035-03-05T09:00Z";
const ten = "2035-03-05T10:00Z";
const ada = { patient: "7", name: "Ada", slot: nine };
const ben = { patient: "8", name: "Ben", slot: nine };

function booked(id: string, data: Details): NewEvent<BookingEvent> {
  const tags = [`patient:${data.patient}`, `slot:${data.slot}`];
  return { stream: `booking-${id}`, type: "AppointmentBooked", data, tags };
}

function adaMoved(key: string, from: string, slot: string): NewEvent<BookingEvent> {
  const tags = ["patient:7", `slot:${from}`, `slot:${slot}`];
  return { stream: "booking-1", type: "AppointmentMoved", id: key, data: { slot }, tags };
}

function reminder(patient: string, slot: string, when: string): TimerChange {
  const events = { type: "ReminderDue", data: { slot }, tags: [`patient:${patient}`] };
  return { timer: { when: new Date(when), events, unless: { type: "AppointmentMoved" } } };
}

test("a slot cannot be booked twice", () =>
  given(boundary("2", nine), [booked("1", ada)])
    .when(book(ben))
    .thenThrows(/slot is taken/));

test("a move frees the old slot", () =>
  given(boundary("2", nine), [booked("1", ada), adaMoved("a", nine, ten)])
    .when(book(ben))
    .thenEvents([booked("2", ben), reminder("8", nine, "2035-03-04T09:00Z")]));

test("a move takes the new slot", () =>
  given(boundary("2", ten), [booked("1", ada), adaMoved("a", nine, ten), booked("2", ben)])
    .when(move(ten, "b"))
    .thenThrows(/slot is taken/));

test("a move is tagged with the current slot and the new one", () =>
  given(boundary("1", nine), [booked("1", ada), adaMoved("a", nine, ten)])
    .when(move(nine, "b"))
    .thenEvents([adaMoved("b", ten, nine), reminder("7", nine, "2035-03-04T09:00Z")]));

test("a repeated booking appends nothing", () =>
  given(boundary("1", nine), [booked("1", ada)])
    .when(book(ada))
    .thenEvents([]));

test("a booking ID cannot be reused", () =>
  given(boundary("1", nine), [booked("1", ada)])
    .when(book(ben))
    .thenThrows(/another booking/));

test("a late retry does not undo a newer move", () =>
  given(boundary("1", ten), [booked("1", ada), adaMoved("a", nine, ten), adaMoved("b", ten, nine)])
    .when(move(ten, "a"))
    .thenEvents([]));

test("an erasure frees the slot", () =>
  given(boundary("2", nine), [erased(booked("1", ada))])
    .when(book(ben))
    .thenEvents([booked("2", ben), reminder("8", nine, "2035-03-04T09:00Z")]));

test("a late retry does not restore erased data", () =>
  given(boundary("1", nine), [erased(booked("1", ada))])
    .when(book(ada))
    .thenThrows(/erased/));
