import { INTERRUPT, RESUME } from "@langchain/langgraph-checkpoint";
import { CairnError } from "./errors.js";
import { isQuestionId } from "./langgraphsaid.js";
import { overtaken } from "./langgraphsave.js";
import { saved, tagOf, written } from "./langgraphthread.js";
const member = "__cairn_attempt";
/** Returns the part of the input that earlier attempts have not consumed, and the config for this attempt. */
export async function once(stream, input, config, key) {
    if (!key)
        throw new TypeError("once needs the key of the step: step.key");
    const answers = answersIn(input);
    const attempt = { tag: tagOf("once", key), seen: await newest(stream) };
    const marked = { ...config, configurable: { ...config.configurable, [member]: attempt } };
    const own = await stream.find([{ types: [saved, written], tags: [attempt.tag] }]);
    if (own.length === 0)
        return [input, marked];
    if ((own.at(-1)?.position ?? 0) < (attempt.seen ?? 0))
        throw new CairnError("thread-shared", `the step cannot be retried, because another run has modified thread ${stream.thread} since. Give each workflow a thread of its own`);
    // If an earlier attempt saved a checkpoint of the root graph, it has consumed the input, so continue without any.
    if (own.some(({ type, tags }) => type === saved && tags?.includes(tagOf("namespace", ""))))
        return [null, marked];
    if (!answers)
        return [input, marked];
    const taken = await answered(stream, own, attempt.tag);
    const left = Object.entries(answers).filter(([id]) => !taken.has(id));
    if (left.length === 0)
        return [null, marked];
    const command = Object.create(Object.getPrototypeOf(input));
    return [Object.assign(command, input, { resume: Object.fromEntries(left) }), marked];
}
/** Returns the tag of the step that a run belongs to, if any. */
export function stepTags({ configurable }) {
    const attempt = configurable?.[member];
    return attempt ? [attempt.tag] : [];
}
/**
 * Throws if the thread changed between choosing the input and the first load, because an earlier attempt may still be
 * running.
 */
export async function checkAttempt(stream, { configurable }) {
    const attempt = configurable?.[member];
    if (attempt?.seen === undefined)
        return;
    if ((await newest(stream)) !== attempt.seen)
        throw overtaken(stream.thread);
    attempt.seen = undefined;
}
async function newest(stream) {
    return (await stream.newest({ types: [saved, written] })).event?.position ?? 0;
}
/**
 * Returns the resume values of a Command by interrupt ID, or undefined for other input. IDs are required, because after
 * a crash LangGraph would pass a stored value without one to the next interrupt.
 */
function answersIn(input) {
    const { lg_name, resume, update, goto = [] } = (input ?? {});
    if (lg_name !== "Command")
        return undefined;
    const ids = typeof resume === "object" && resume !== null ? Object.keys(resume) : [];
    if (ids.length === 0 || !ids.every(isQuestionId) || update !== undefined || [goto].flat().length > 0)
        throw new TypeError("in a step, a Command may only answer questions by their ids: new Command({ resume: { [question.id]: answer } })");
    return resume;
}
/** Returns the IDs of the interrupts that an attempt of the step has resumed. */
async function answered(stream, own, tag) {
    const places = new Set(own.flatMap(({ tags = [] }) => tags.filter((one) => one.startsWith("writes:"))));
    const events = await stream.findAll([...places].map((place) => ({ tags: [place] })));
    const asked = new Map();
    const ids = new Set();
    for (const event of events.filter(({ type }) => type === written)) {
        const { task, writes } = await stream.valueOf(event, events);
        if (!event.tags?.includes(tag)) {
            const questions = writes.flatMap(([channel, , value]) => (channel === INTERRUPT ? [value].flat() : []));
            asked.set(task, [...(asked.get(task) ?? []), ...questions.map((one) => one.id)]);
        }
        else if (writes.some(([channel]) => channel === RESUME))
            for (const id of asked.get(task) ?? [])
                ids.add(id);
    }
    return ids;
}
