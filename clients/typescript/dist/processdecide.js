import { pause } from "./attempt.js";
import { outcomeOf, sourceOf } from "./decide.js";
import { queryOf } from "./events.js";
import { Fold, runCommand } from "./fold.js";
import { writesOf } from "./newtimer.js";
import { Park, RetryIn } from "./settling.js";
/** Evaluates deciders against a cluster. */
export function evaluateIn(cluster) {
    return async (decider, local) => {
        const source = sourceOf(cluster, decider);
        source.model.local &&= local;
        await source.refresh(true);
        const outcome = await outcomeOf(decider, source);
        if ("refusal" in outcome)
            throw outcome.refusal;
        return { ...outcome, conditions: source.conditions() };
    };
}
/** Evaluates deciders against `cairn process test`. */
export function evaluateInTest(select) {
    return async (decider) => {
        const decide = async (held, { conditions }) => {
            const [, decided] = await runCommand((state) => decider.decide(state), held);
            return { ...writesOf(decided), conditions };
        };
        if ("row" in decider) {
            const selected = await select(decider.row);
            return decide({ state: selected.row }, selected);
        }
        const selected = await select({ streams: decider.streams, query: decider.query && queryOf(decider.query) });
        const held = new Fold(decider);
        held.start();
        await held.apply(selected.events);
        return decide(held, selected);
    };
}
const longestPause = 50;
/**
 * Returns the callback of a deciding step, which adds the decided events to the step and their conditions to `conditions`. Every call
 * but the first follows a conflict.
 */
export function deciding(decider, evaluate) {
    let tries = 0;
    const attempt = async (step, conditions) => {
        if (decider.settles?.length)
            throw new Park("a step cannot settle deliveries, because the node acknowledges those of the workflow");
        if (tries >= Math.max(decider.tries ?? 30, 1))
            throw new RetryIn("1s", `the selected events changed during each of ${tries} tries`);
        if (tries > 1)
            await pause(Math.random() * longestPause, step.signal); // competing workflows spread out
        tries++;
        // The step's commit confirms a local read, but nothing would confirm the state that caused an error.
        const mayBeLocal = tries === 1 && !decider.linearizable && !("row" in decider) && decider.tries !== 1;
        const unconfirmed = mayBeLocal ? await evaluate(decider, true).catch(() => undefined) : undefined;
        attempt.unconfirmed = unconfirmed !== undefined;
        const decided = unconfirmed ?? (await evaluate(decider, false));
        if (decided.timers.length > 0 || decided.cancelTimers.length > 0)
            throw new Park("a step cannot set or cancel timers, because they would outlive a cancelled workflow: use a wait with a timeout");
        if (decided.events.length === 0 && !unconfirmed)
            return false;
        const first = "row" in decider ? decider.row.key : decider.streams?.[0];
        for (const event of decided.events)
            step.also.push({ ...event, stream: event.stream ?? first ?? "" });
        conditions.push(...decided.conditions);
        return decided.events.length > 0;
    };
    return attempt;
}
