// Parses commands such as: cairn append account-7 --type FundsDeposited --data '{"amount":100}'

/** @typedef {{ stream: string, type: string, data: string, tags: string[], more: Record<string, string> }} Draft more: other fields of the event */

/** Maps flags to the string fields of the event that they set. */
const members = new Map([
  ["--id", "id"],
  ["--correlation-id", "correlation_id"],
  ["--causation-id", "causation_id"],
  ["--compensates", "compensates"],
]);

/** Splits a line into shell words, up to a comment or the next command. @param {string} line */
function wordsOf(line) {
  const words = line.match(/(?:'[^']*'|"(?:[^"\\]|\\.)*"|\S)+/gs) ?? [];
  const end = words.findIndex((word) => /^(#|\||&|;|>)/.test(word));
  return words
    .slice(0, end < 0 ? undefined : end)
    .map((word) =>
      word.replace(
        /'([^']*)'|"((?:[^"\\]|\\.)*)"/gs,
        (_, single, double) => single ?? double.replace(/\\(["\\$])/g, "$1"),
      ),
    );
}

/** @param {string[]} words the arguments after ‘cairn append’ @returns {Draft} */
function draftOf(words) {
  /** @type {Draft} */
  const draft = { stream: "", type: "", data: "", tags: [], more: {} };
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const [, flag, joined] = /^(-[\w-]+)(?:=(.*))?$/s.exec(word) ?? [];
    const value = flag ? (joined ?? words.shift() ?? "") : word;
    const member = members.get(flag ?? "");
    if (!flag && draft.stream === "") draft.stream = value;
    else if (flag === "--type") draft.type = value;
    else if (flag === "--data") draft.data = value;
    else if (flag === "--tag") draft.tags.push(value);
    else if (member) draft.more[member] = value;
    else throw new SyntaxError(`This form does not support ${flag ?? word}. Run that command in a terminal.`);
  }
  return draft;
}

/**
 * Returns the appends in a shell snippet, and ignores other commands.
 * @param {string} text
 * @throws {SyntaxError} if an append has an unsupported flag
 */
export function draftsIn(text) {
  const lines = text.replace(/\\\r?\n/g, " ").match(/(?:'[^']*'|[^\n])+/g) ?? [];
  return lines.map(wordsOf).flatMap((words) => {
    const begin = words.findIndex((word, i) => /(^|\/)cairn$/.test(word) && words[i + 1] === "append");
    return begin < 0 ? [] : [draftOf(words.slice(begin + 2))];
  });
}
