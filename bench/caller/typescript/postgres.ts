import pg from "pg";
import { add, type Cart, eventType, type Item, type Store, streamOf } from "./cart.js";
import { pageRows, type Row } from "./shop.js";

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
    async page(model, region) {
      const text = `SELECT key, region, items, total, updated FROM ${model} WHERE region = $1 ORDER BY updated DESC, key DESC LIMIT ${pageRows}`;
      const { rows } = await pool.query<Record<keyof Row, string>>({ name: model, text, values: [region] });
      return rows.map((row) => ({ key: row.key, region: row.region, items: Number(row.items), total: Number(row.total) }));
    },
    async decide(cart, next) {
      for (;;) {
        cart = await load(cart);
        const { rowCount } = await pool.query({ ...insert, values: [streamOf(cart), cart.items + 1, eventType, next(cart)] });
        if (rowCount === 1) return cart;
      }
    },
  };
}
