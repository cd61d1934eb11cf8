import assert from "node:assert/strict";
import { test } from "node:test";
import { risk } from "../page/risk.js";

/** @param {string} states one letter a voter: . well, x away, f with a full disk */
function cluster(states, survives = 0, rest = {}) {
  const members = [...states].map((state, i) => ({
    id: `n${i + 1}`,
    server: "",
    http: "",
    role: i === 0 ? "leader" : "voter",
    alive: state !== "x",
    applied: 1,
    disk: { free: 1, reserve: 1, state: state === "f" ? "full" : "ok" },
  }));
  return { log: "", leader: "n1", size: members.length, cluster_version: 4, survives, members, ...rest };
}

test("words for what the next failure would cost", () => {
  for (const [given, level, short, says] of /** @type {const} */ ([
    [cluster("."), "careful", "1 node, the next failure stops appends", "If it fails, nothing can be appended"],
    [cluster("...", 1), "fine", "3 of 3 nodes, survives 1 failure", "If it is the leader, n1,"],
    [
      cluster("..x", 0),
      "bad",
      "2 of 3 nodes, the next failure stops appends",
      "n3 is not responding. If another voter fails",
    ],
    [cluster("..f", 0), "bad", "3 of 3 nodes, the next failure stops appends", "The disk of n3 is full."],
    [cluster("...", 1, { problems: [{ detail: "x" }] }), "careful", "3 of 3 nodes, survives 1 failure", "Problem: x."],
    [cluster("....x", 1), "careful", "4 of 5 nodes, survives 1 failure", "n5 is not responding."],
    [
      cluster(".....", 2),
      "fine",
      "5 of 5 nodes, survives 2 failures",
      "only when more than 2 are down at the same time",
    ],
    [cluster(".xx", 0, { leader: "" }), "bad", "No leader: no appends", "n2 and n3 are not responding."],
    [
      cluster("", 0, { leader: "", reason: "1 of 3 nodes are there" }),
      "bad",
      "No cluster yet",
      "1 of 3 nodes are there.",
    ],
    [cluster("ff.", 0, { disk_full: true }), "bad", "Disks are full: no appends", "until a quorum has free disk"],
  ])) {
    const found = risk(given);
    assert.equal(`${found.level}: ${found.short}`, `${level}: ${short}`);
    assert(found.next.join(" ").includes(says), `${short}: ${found.next.join(" ")}`);
  }
});

test("a standby has no vote, and is missed when it is away", () => {
  for (const alive of [true, false]) {
    const given = cluster("...", 1);
    const standby = { id: "far1", server: "", http: "", role: "non-voter", applied: 1, standby: true, alive };
    const found = risk({ ...given, members: [...given.members, standby] });
    assert.equal(`${found.level}: ${found.short}`, `${alive ? "fine" : "careful"}: 3 of 3 nodes, survives 1 failure`);
    assert.equal(found.next.includes("The standby far1 is not responding."), !alive);
  }
});

test("zones and damaged nodes", () => {
  const damaged = cluster("..x");
  Object.assign(damaged.members[2] ?? {}, { repair: "it waits" });
  /** @type {[ReturnType<typeof cluster>, string, RegExp][]} */
  const cases = [
    [cluster("...", 1, { zones: { survives_loss: true } }), "fine", /survives the loss of any one zone/],
    [cluster("...", 1, { zones: { critical: ["a"] } }), "careful", /The loss of zone a stops appends/],
    [cluster("...", 1, { zones: { unassigned: ["n3"], notice: "why" } }), "careful", /n3 is unknown. Note: why/],
    [damaged, "bad", /^n3 is damaged: it waits/],
  ];
  for (const [status, level, text] of cases) {
    assert.equal(risk(status).level, level);
    assert.match(risk(status).next.join(" "), text);
  }
});
