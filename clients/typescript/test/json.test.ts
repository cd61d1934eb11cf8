import assert from "node:assert/strict";
import { test } from "node:test";
import { parse, stringify } from "../dist/json.js";

test("numbers survive a round trip exactly", () => {
  const text = '{"a":9007199254740993,"b":[-12345678901234567890],"c":0.1,"d":"12345678901234567890","e\\"9":1e+21}';
  assert.equal(stringify(parse(text)), text);
  assert.deepEqual(parse("[9007199254740991, 9007199254740992]"), [9007199254740991, 9007199254740992n]);
  assert.equal(parse("9007199254740993"), 9007199254740993n);
  assert.deepEqual(parse('{"a":\n -9007199254740993}'), { a: -9007199254740993n });
  assert.deepEqual(parse('["a:9007199254740993"]'), ["a:9007199254740993"]);
  assert.throws(() => stringify({ amount: Number.NaN }), /amount: JSON cannot represent NaN/);
});

test("other values are written as JSON.stringify does", () => {
  const value = { date: new Date(0), none: undefined, list: [undefined, null], text: 'ü"\n' };
  assert.equal(stringify(value), JSON.stringify(value));
  const big = BigInt.prototype as { toJSON?: () => string };
  big.toJSON = () => "changed";
  assert.equal(stringify([1n]), "[1]");
  big.toJSON = undefined as never;
  delete big.toJSON;
});

test("a large integer is found at every offset", () => {
  for (let offset = 0; offset < 40; offset++)
    assert.equal(parse(`${" ".repeat(offset)}9007199254740993`), 9007199254740993n);
});
