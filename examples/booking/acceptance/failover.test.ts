import assert from "node:assert/strict";
import { test } from "node:test";
import { Cairn } from "cairn-events";
import { streamOf } from "../src/booking.js";
import { send, startService, until } from "./service.js";

test("killing the leader loses no booking and books no slot twice", async (t) => {
  const leader = Number(process.env.LEADER_PID);
  assert(leader > 0, "LEADER_PID is not set; run scripts/booking.sh");
  const services = await Promise.all([startService(t), startService(t)]);
  // The slots are in the past, so their reminders also fire during the failover.
  const slots = Array.from(
    { length: 60 },
    (_, hour) => `${new Date(Date.UTC(2020, 0, 1, hour)).toISOString().slice(0, 16)}Z`,
  );
  const acknowledged: string[] = [];

  // Sends the same request to both instances at once, as an impatient caller behind a load balancer might.
  async function attempt(slot: string, patient: string): Promise<void> {
    const id = `race-${slots.indexOf(slot)}-${patient}`;
    const details = { patient, name: "Ada", slot };
    const replies = await Promise.all(services.map((service) => send("PUT", `${service}/bookings/${id}`, details)));
    if (replies.every(({ status }) => status === 409)) return;
    assert(
      replies.every(({ status }) => status === 200 || status === 201),
      JSON.stringify(replies),
    );
    acknowledged.push(`${slot} ${streamOf(id)}`);
    if (acknowledged.length === slots.length / 3) process.kill(leader, "SIGKILL");
    for (const service of services) {
      const read = await send("GET", `${service}/bookings/${id}`);
      assert.equal(read.body.slot, slot, JSON.stringify(read));
    }
  }

  const queue = slots.values();
  async function caller(): Promise<void> {
    for (const slot of queue) await Promise.all(["a", "b", "c"].map((patient) => attempt(slot, patient)));
  }
  await Promise.all(Array.from({ length: 6 }, caller));

  using cairn = new Cairn();
  async function stored(type: string): Promise<string[]> {
    const events = await cairn.read({ category: "booking", type }).toArray();
    return events
      .filter(({ stream }) => stream.startsWith("booking-race-"))
      .map(({ data, stream }) => `${data.slot} ${stream}`)
      .sort();
  }
  acknowledged.sort();
  assert.deepEqual(
    acknowledged.map((entry) => entry.split(" ")[0]),
    slots,
    "each slot must have exactly one booking",
  );
  assert.deepEqual(await stored("AppointmentBooked"), acknowledged);
  await until("all reminders have fired", async () => (await stored("ReminderDue")).length >= slots.length);
  assert.deepEqual(await stored("ReminderDue"), acknowledged);
});
