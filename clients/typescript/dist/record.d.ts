import type { NewEvent } from "./events.js";
/** Returns copies of the events with the selection of their decision. */
export declare function recorded(events: readonly NewEvent[], selection: object): NewEvent[];
