import { AIMessage, BaseMessage, coerceMessageLikeToMessage, ToolMessage } from "@langchain/core/messages";
import { INTERRUPT, isDeltaSnapshot, RESUME } from "@langchain/langgraph-checkpoint";
import { durationOf, wordsOf } from "./said.js";
/** The default speaker of each message type. */
const roles = { human: "user", ai: "assistant" };
/** Tracks which messages of a thread are known to be in its transcript. */
export class Heard {
    #ids = new Set();
    /** Whether any message of the thread is known to be in its transcript. */
    get any() {
        return this.#ids.size > 0;
    }
    /** Returns the new messages in channel values. `took` is the duration of the graph's step in milliseconds. */
    news(values, took) {
        const news = new News(this.#ids);
        for (const [channel, value] of values) {
            for (const message of messagesIn(channel, value)) {
                try {
                    // LangGraph assigns IDs to input messages only in the next checkpoint. Until then, a message is tracked by its
                    // text, so that it is not added to the transcript again when it reappears with an ID.
                    const words = `${message.type}: ${message.text}`;
                    const isNew = news.note(message.id ?? words, true) && !(message.id !== undefined && news.note(words, false));
                    if (isNew)
                        news.said.push(...saidBy(message, took));
                }
                catch {
                    // Applications can put any value into a message. It is still saved, but omitted from the transcript.
                }
            }
        }
        return news;
    }
    /** Returns the new resume values and interrupts in a task's writes. */
    questions(writes, task) {
        const news = new News(this.#ids);
        for (const [channel, value] of writes) {
            // LangGraph writes the answer to an interrupt several times. Use only the copy from the task that consumes it.
            if (channel !== RESUME || task === person || isQuestionId(task))
                continue;
            for (const [i, answer] of [value].flat().entries())
                if (news.note(`${task} ${i}`, true))
                    news.said.push({ who: "user", text: wordsOf(answer) });
        }
        for (const [channel, value] of writes) {
            if (channel !== INTERRUPT)
                continue;
            const all = [value].flat();
            for (const asked of all) // deduplicated by ID, because a parent graph repeats its subgraph's interrupt
                if (news.note(asked.id ?? "", true))
                    news.said.push({ who: "assistant", text: wordsOf(asked.value) });
        }
        return news;
    }
}
/** The transcript entries that one event adds. They count as recorded before it is saved, so that no concurrent event repeats them. */
export class News {
    said = [];
    #heard;
    #changes = [];
    constructor(heard) {
        this.#heard = heard;
    }
    /** Sets whether a message counts as recorded in the transcript, and reports whether that changed anything. */
    note(id, heard) {
        if (this.#heard.has(id) === heard)
            return false;
        this.#heard[heard ? "add" : "delete"](id);
        this.#changes.push([id, heard]);
        return true;
    }
    /** Marks the entries as unrecorded again after a failed save, so that the next event includes them. */
    takeBack() {
        for (const [id, heard] of this.#changes.reverse())
            this.#heard[heard ? "delete" : "add"](id);
    }
}
/** The task ID under which LangGraph stores external input. */
const person = "00000000-0000-0000-0000-000000000000";
/** Reports whether a string is an interrupt ID, which LangGraph also uses as the task ID of the resume value. */
export function isQuestionId(text) {
    return /^[0-9a-f]{32}$/.test(text);
}
/** Returns the messages in a channel, which may hold one message or a list. */
function messagesIn(channel, value) {
    if (isDeltaSnapshot(value))
        return messagesIn(channel, value.value);
    if (channel === "__start__" && typeof value === "object" && value !== null && !Array.isArray(value))
        return Object.entries(value).flatMap(([name, given]) => messagesIn(name, given));
    return [value].flat().flatMap((one) => {
        if (BaseMessage.isInstance(one))
            return [one];
        const { role, content, id } = (one ?? {});
        if (typeof role !== "string" || typeof content !== "string")
            return [];
        try {
            return [coerceMessageLikeToMessage({ role, content, id })];
        }
        catch {
            return []; // an unrelated object that has a role and content
        }
    });
}
function saidBy(message, took) {
    const { type, text, name, response_metadata: facts } = message;
    const duration = took !== undefined && type !== "human" ? { duration: durationOf(took) } : {};
    if (ToolMessage.isInstance(message))
        return [{ who: "tool", ...(name && { tool: name }), text, ...duration }];
    const who = name ?? roles[type] ?? type;
    const { model_name: model = "model" in facts ? facts["model"] : undefined } = facts;
    const how = { ...(typeof model === "string" && { model }), ...duration };
    const calls = AIMessage.isInstance(message) ? (message.tool_calls ?? []) : [];
    const words = text || calls.length === 0 ? [{ who, text, ...how }] : [];
    return [...words, ...calls.map((call) => ({ who, tool: call.name, text: JSON.stringify(call.args), ...how }))];
}
