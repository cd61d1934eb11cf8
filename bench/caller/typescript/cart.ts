import type { Row } from "./shop.js";

export const eventType = "ItemAdded";

/** The data of an event name their cart and their version. */
export interface Item {
  cart: number;
  item: number;
}

/** The state of a stream. */
export interface Cart {
  readonly number: number;
  readonly items: number;
}

export function streamOf(cart: Cart): string {
  return `cart-${cart.number}`;
}

/** Checks the next event, and counts it. */
export function add(cart: Cart, version: number, data: Item): Cart {
  const items = cart.items + 1;
  if (version !== items || data.item !== items || data.cart !== cart.number) {
    throw new Error(`event ${items} of ${streamOf(cart)} has version ${version} and the data ${JSON.stringify(data)}`);
  }
  return { number: cart.number, items };
}

/** A client. `load` and `decide` get an empty cart, and return it with the events that they have read. */
export interface Store {
  load(cart: Cart): Promise<Cart>;
  /** Appends what `next` returns. The result is undefined if the client gives up after conflicts. */
  decide(cart: Cart, next: (cart: Cart) => Item): Promise<Cart | undefined>;
  /** Reads the newest rows of a region from a read model. */
  page(model: string, region: string): Promise<Row[]>;
}
