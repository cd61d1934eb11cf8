import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import type * as Client from "../../../clients/typescript/dist/index.js";
import { add, type Cart, eventType, type Item, type Store, streamOf } from "./cart.js";
import { pageIndex, pageRows, type Row } from "./shop.js";

interface Added {
  type: typeof eventType;
  data: Item;
}

export interface Connection {
  nodes: string[];
  ca: string;
  token: string;
  session: boolean;
}

/** Uses the client in a file, which may be that of an earlier version. */
export async function connectCairn(file: string, { nodes, ca, token, session }: Connection): Promise<Store> {
  const { Cairn, Conflict }: typeof Client = await import(pathToFileURL(file).href);
  const cairn = new Cairn({
    nodes,
    ca: ca ? readFileSync(ca, "utf8") : undefined,
    token: token || undefined,
    ...(session && { sessionReads: true, fixed: true }), // clients of earlier releases reject these options
  });
  return {
    async page(model, region) {
      const { rows } = await cairn.rowsPage<Omit<Row, "key">>(model, { index: pageIndex, match: { region }, descending: true, limit: pageRows });
      return rows.map(({ key, state }) => ({ key, region: state.region, items: state.items, total: state.total }));
    },
    async load(cart) {
      for await (const event of cairn.read<Added>(streamOf(cart))) cart = add(cart, event.version, event.data);
      return cart;
    },
    async decide(begin, next) {
      try {
        const made = await cairn.decide<Added, Cart>({
          streams: [streamOf(begin)],
          begin,
          fold: (cart, event) => add(cart, event.version, event.data),
          decide: (cart) => [{ type: eventType, data: next(cart) }],
        });
        return made.state;
      } catch (error) {
        if (error instanceof Conflict) return undefined;
        throw error;
      }
    },
  };
}
