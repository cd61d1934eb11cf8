import { stringify } from "./json.js";
/** The maximum bytes of an event's transcript, which leaves room for other metadata within the limit of 64 KiB. */
const mostBytes = 48_000;
/** An event keeps only its last entries, because an application may import a long conversation in one call. */
const mostEntries = 200;
/** Returns the metadata for a transcript. Texts are truncated to fit, but the event's data has them in full. */
export function saidIn(said, bytes = mostBytes) {
    const last = said.slice(-mostEntries);
    for (let most = 16_000;; most = Math.floor(most / 2)) {
        const entries = last.map((one) => {
            const cut = Object.entries(one).flatMap(([name, text]) => (text ? [[name, shortened(wordsOf(text), most)]] : []));
            return Object.fromEntries(cut);
        });
        if (most === 0 || new TextEncoder().encode(stringify(entries)).length <= Math.min(bytes, mostBytes))
            return { said: entries };
    }
}
/** Converts any value to a string, because applications put arbitrary values into messages. */
export function wordsOf(value) {
    try {
        return typeof value === "string" ? value : (stringify(value) ?? "");
    }
    catch {
        return String(value);
    }
}
/** Truncates a text, and replaces unpaired surrogates, which nodes reject. */
function shortened(text, most) {
    const cut = text.length > most ? `${text.slice(0, most)}…` : text;
    return cut.replace(/\p{Surrogate}/gu, "\ufffd");
}
/** Formats a duration with about three significant digits. */
export function durationOf(ms) {
    return ms < 1_000 ? `${Math.round(ms)}ms` : `${Number((ms / 1_000).toPrecision(3))}s`;
}
