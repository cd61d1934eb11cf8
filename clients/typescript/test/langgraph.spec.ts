// LangGraph's conformance suite for checkpoint savers, which requires Vitest.
import { deltaChannelHistoryTests, validate } from "@langchain/langgraph-checkpoint-validation";
import { Cairn } from "cairn-events";
import { CairnSaver } from "cairn-events/langgraph";
import { FaultyNodes } from "./faulty.js";

let faulty: FaultyNodes;
let nodes: string[];
let savers = 0;

const initializer = {
  checkpointerName: "CairnSaver",
  async beforeAll() {
    faulty = await FaultyNodes.start();
    nodes = (await faulty.begin("{}")).nodes;
  },
  beforeAllTimeout: 120_000,
  createCheckpointer: () => new CairnSaver(new Cairn({ nodes }), { category: `saver${savers++}` }),
  afterAll: () => faulty.stop(),
};

validate(initializer);
deltaChannelHistoryTests(initializer);
