import pg from "pg";
import { add, type Cart, eventType, type Item, type Store, streamOf } from "./cart.js";

// Statements with a name are prepared. None needs a transaction, so each takes one round trip.
const select = {
  name: "select",
  text: "SELECT position, version, id, type, time, data FROM events WHERE stream = $1 AND version > $2 ORDER BY version",
};
const insert = {
  name: "insert",
  text: "INSERT INTO events (stream, version, type, data) VALUES ($1, $2, $3, $4) ON CONFLICT (stream, version) DO NOTHING",
};

const poolSize = 32;

export function connectPostgres(url: string, callers: number): Store {
  const pool = new pg.Pool({ connectionString: url, max: Math.min(callers, poolSize), idleTimeoutMillis: 0 });
  async function load(cart: Cart): Promise<Cart> {
    const { rows } = await pool.query<{ version: string; data: Item }>({ ...select, values: [streamOf(cart), cart.items] });
    for (const row of rows) cart = add(cart, Number(row.version), row.data);
    return cart;
  }
  return {
    load,
    async decide(cart, next) {
      for (;;) {
        cart = await load(cart);
        const { rowCount } = await pool.query({ ...insert, values: [streamOf(cart), cart.items + 1, eventType, next(cart)] });
        if (rowCount === 1) return cart;
      }
    },
  };
}
