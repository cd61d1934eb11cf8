// Exports a table as CSV.
import { isNumber, plain } from "./json.js";
import { isEmpty } from "./kinds.js";
import { isTime, localTime } from "./words.js";

/**
 * Matches where a spreadsheet formula could start, even after apostrophes. It mirrors Guard in
 * cmd/cairn/importer/sheet, so `cairn import` removes exactly the apostrophes added here.
 */
const formulas = /(?<=^|[;\t\r\n])(?='*[=+\-@\t\r＝＋－＠])/g;

/** Encodes a CSV field, escaping text to prevent formula injection. @param {any} value */
function field(value) {
  if (isEmpty(value)) return "";
  if (isNumber(value)) return plain(value);
  const text = plain(value).replace(formulas, "'");
  return /[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/**
 * Encodes a table as CSV. Numbers keep full precision. Times use the local time zone, which the column header names.
 * The file starts with a byte order mark, which Excel needs to detect UTF-8.
 * @param {import("./sheet.js").Sheet} sheet
 */
export function csv({ columns, lines }) {
  const { timeZone } = new Intl.DateTimeFormat().resolvedOptions();
  const head = columns.map(({ name, kind }) => (kind === "time" ? `${name} (${timeZone})` : name));
  const rest = lines.map(({ values }) =>
    columns.map(({ at, kind }) => (kind === "time" && isTime(values[at]) ? localTime(values[at]) : values[at])),
  );
  return `\ufeff${[head, ...rest].map((values) => `${values.map(field).join(",")}\n`).join("")}`;
}
