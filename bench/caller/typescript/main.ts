// The caller in TypeScript. `go doc ./bench/caller` says what it reads and prints. Its argument is the file of Cairn's client.

import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { type Connection, connectCairn } from "./cairn.js";
import { type Cart, type Item, type Store, streamOf } from "./cart.js";
import { connectPostgres } from "./postgres.js";
import { checkPage, type Row } from "./shop.js";

interface Order extends Connection {
  postgres: string;
  work: "load" | "decide" | "shop-page";
  callers: number;
  apart: boolean;
  first: number;
  streams: number;
  events: number;
  items: string[];
  pages: Row[][];
  models: string[];
  warmup: number;
  seconds: number;
}

const order = (await json(process.stdin)) as Order;
const items: object[] = order.items.map((item) => JSON.parse(`{${item}`));

function below(n: number): number {
  return Math.floor(Math.random() * n);
}

function next(cart: Cart): Item {
  return { cart: cart.number, item: cart.items + 1, ...items[below(items.length)] };
}

/** Does the work once, and reports whether it succeeded. */
async function call(store: Store): Promise<boolean> {
  if (order.work === "shop-page") {
    const want = order.pages[below(order.pages.length)];
    checkPage(await store.page(order.models[below(order.models.length)], want[0].region), want);
    return true;
  }
  const empty = { number: order.first + below(order.streams), items: 0 };
  const cart = await (order.work === "load" ? store.load(empty) : store.decide(empty, next));
  if (!cart) return false;
  if (order.work === "load" ? cart.items !== order.events : cart.items < order.events) {
    throw new Error(`${streamOf(cart)} has ${cart.items} events instead of ${order.events}`);
  }
  return true;
}

async function connect(callers: number): Promise<Store> {
  return order.postgres ? connectPostgres(order.postgres, callers) : connectCairn(process.argv[2], order);
}

const shared = order.apart ? undefined : await connect(order.callers);
const callers = await Promise.all(Array.from({ length: order.callers }, () => shared ?? connect(1)));
await Promise.all(callers.map(call)); // so that each has a connection

const begin = performance.now() + order.warmup * 1000;
const end = begin + order.seconds * 1000;
const result = { took: [] as number[], longest: 0, gave_up: 0 };

async function repeat(store: Store): Promise<void> {
  for (let sent = performance.now(); sent < end; sent = performance.now()) {
    const done = await call(store);
    const now = performance.now();
    const took = Math.round((now - sent) * 1000);
    if (now < begin) continue;
    if (!done) result.gave_up++;
    else if (now < end) result.took.push(took);
    result.longest = Math.max(result.longest, took);
  }
}

async function announce(): Promise<void> {
  await sleep(Math.max(0, begin - performance.now()));
  console.log("begin");
  await sleep(Math.max(0, end - performance.now()));
  console.log("end");
}

await Promise.all([announce(), ...callers.map(repeat)]);
process.stdout.write(`${JSON.stringify(result)}\n`, () => process.exit(0)); // which closes the connections
