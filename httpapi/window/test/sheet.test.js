import assert from "node:assert/strict";
import { test } from "node:test";
import { Exact } from "../page/json.js";
import { chosen, csv, kindsOf, sorted, sum, summed } from "../page/sheet.js";

/** @param {string} rows as JSON */
const linesOf = (rows) => JSON.parse(rows).map((/** @type {any[]} */ values) => ({ values }));
const sheet = {
  names: ["order", "city", "total"],
  lines: linesOf('[["o-10","Oslo",0.1],["o-9","Rome",null],["o-2","Oslo",-3]]'),
};
const keys = (/** @type {{ values: any[] }[]} */ lines) => lines.map(({ values }) => values[0]).join(" ");

test("sums are exact", () => {
  for (const [rows, want] of Object.entries({
    "[[0.1],[0.2],[null]]": "0.3",

    "[[0.05],[-0.1]]": "-0.05",
    "[[1e21],[1e-7]]": "1000000000000000000000.0000001",
  }))
    assert.equal(sum(linesOf(rows), 0).text, want);
  assert.equal(sum([{ values: [new Exact("9007199254740993")] }, { values: [2] }], 0).text, "9007199254740995");
  assert.equal(csv(summed(sheet, kindsOf(sheet), 1)), "city,Number of rows,total\nOslo,2,-2.9\nRome,1,0\n");
});

test("names are sorted by their numbers, and empty values come last", () => {
  assert.equal(keys(sorted(sheet.lines, 0, "text", false)), "o-2 o-9 o-10");
  assert.equal(keys(sorted(sheet.lines, 2, "number", false)), "o-2 o-10 o-9");
  assert.equal(keys(sorted(sheet.lines, 2, "number", true)), "o-10 o-2 o-9");
});

test("an empty value is no zero, and an unknown test chooses nothing", () => {
  assert.equal(keys(chosen(sheet, [["total", "is below", "1"]]).lines), "o-10 o-2");
  assert.equal(keys(chosen(sheet, [["total", "constructor", "1"]]).lines), "");
});

test("no text in CSV becomes a formula", () => {
  const lines = linesOf('[["=A1",-1],["a;+b",{"c":"d,e"}]]');
  assert.equal(csv({ names: ["@a", "b"], lines }), `'@a,b\n'=A1,-1\na;'+b,"{""c"":""d,e""}"\n`);
});
