// Writes test/readme.ts, the code of README.md and the manual's guides as a terminating program,
// and test/page.ts, graphs of docs/agents.md.
import { readFile, writeFile } from "node:fs/promises";

const text = await readFile(new URL("../README.md", import.meta.url), "utf8");
const guides = ["decisions", "subscriptions", "consumer-groups", "timers", "corrections", "unpinned"];
const readGuide = (name) => readFile(new URL(`../../../docs/${name}.md`, import.meta.url), "utf8");
const patterns = (await Promise.all(guides.map(readGuide))).join("");
const elsewhere = await readFile(new URL("../test/patterns.test.ts", import.meta.url), "utf8");
const blocks = [...(text + patterns).matchAll(/```ts\n(.*?)```/gs)]
  .map(([, code]) => code)
  .filter((code) => !elsewhere.includes(code));
const [begin, ...tasks] = blocks;
// This account has no deposits.
const poor = tasks.find((code) => code.includes("cairn.decide"))?.replace('"account-7"', '"account-9"');
// The only event of this account is erased.
const reading = /^for await .*?^}/ms.exec(text)[0].replace('"account-7"', '"account-0"');
const types = [...new Set(tasks.flatMap((code) => code.match(/^(type|import) .*$/gm) ?? []))];

await writeFile(
  new URL("../test/readme.ts", import.meta.url),
  `// Generated from README.md by scripts/readme.mjs.
${begin.replace('"http://127.0.0.1:7010"', 'String(process.env["CAIRN_NODE"])')}
${types.join("\n")}
let stop = new AbortController();
const end = new Error("the example ends");
// Stubs for application code. Each loop exits after its first event.
const index = async (event: { type: string }) => {
  console.log("indexed", event.type);
  stop.abort(end);
};
const mail = async (event: { type: string }) => {
  stop.abort(end);
  return { about: event.type };
};
const charge = async (_total: number, key: string) => key;
const refund = async (_deposit: string, _key: string) => undefined;
const ship = async (_deposit: string, _key: string) => stop.abort(end);
await cairn.defineGroup("mailer", { match: { category: "order" }, start: "beginning" });
await cairn.append("account-0", { type: "FundsDeposited", data: { amount: 1 } });
await cairn.erase({ stream: "account-0", reason: "test" });
${reading}
await cairn.append("order-1", { type: "OrderPlaced", data: { total: 90 }, tags: ["order:1"] });
await cairn.append("payment-1", { type: "PaymentReceived", tags: ["order:1"] });
${tasks
  .map(
    (code) => `
stop = new AbortController();
try {
  const { signal } = stop;
  signal.throwIfAborted();
${code.replace(/^(type|import) .*\n/gm, "")}} catch (error) {
  if (error !== end) throw error;
}`,
  )
  .join("\n")}
console.log("sent", (await cairn.read("mail-order-1").toArray()).length);
try {
${poor}} catch (error) {
  console.log(String(error));
}
`,
);

const page = await readFile(new URL("../../../docs/agents.md", import.meta.url), "utf8");
const graph = [...page.matchAll(/```ts\n(.*?)```/gs)].find(([, code]) => code.includes("const refunds"))[1];

await writeFile(
  new URL("../test/page.ts", import.meta.url),
  `// Generated from docs/agents.md by scripts/readme.mjs.
import { AIMessage, HumanMessage } from "@langchain/core/messages";
import { Command, END, interrupt, MessagesAnnotation, START, StateGraph } from "@langchain/langgraph";
import type { Process } from "cairn-events";
import type { CairnSaver as Saver } from "cairn-events/langgraph";

export function pageOf(CairnSaver: new () => Saver, payBack: (amount: number, key: string) => Promise<string>) {
${graph}
  return { refunds, refund };
}
`,
);
