// Runs the HTTP server and the reminder worker until SIGINT or SIGTERM. Several instances can share a cluster.
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { Cairn } from "cairn-events";
import type { ReminderDue } from "./booking.js";
import { sendReminder } from "./reminders.js";
import { errorReply, route } from "./routes.js";

const cairn = new Cairn({ schemas: { AppointmentBooked: 1, AppointmentMoved: 1, ReminderDue: 1 } });
const shutdown = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => shutdown.abort());

const server = createServer(async (request, response) => {
  const { status, body } = await route(cairn, request).catch(errorReply);
  response.writeHead(status, { "content-type": "application/json" }).end(`${JSON.stringify(body)}\n`);
});
await once(server.listen(Number(process.env.PORT ?? 3000), "127.0.0.1"), "listening");
console.log(`listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`);

try {
  await cairn.work<ReminderDue>("reminders", sendReminder, {
    parallel: 8,
    signal: shutdown.signal,
    failed: (event, error) => console.error(`reminder for ${event.stream}:`, error),
  });
} catch (error) {
  if (error !== shutdown.signal.reason) throw error;
} finally {
  server.close();
}
