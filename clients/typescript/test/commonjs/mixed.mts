// An ES module can pass its client to CommonJS code.
import type { Cairn } from "cairn-events";
import type { Client } from "./account.test.js";

export const share = (cairn: Cairn): Client => cairn;
