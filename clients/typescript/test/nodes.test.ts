// The choice of a node.

import assert from "node:assert/strict";
import { test } from "node:test";
import { History } from "../dist/history.js";
import { Nodes } from "../dist/nodes.js";

test("a late status keeps a newer leader", () => {
  const former = "http://former:7010";
  const current = "http://current:7010";
  const history = new History(() => Promise.reject(new Error("unexpected request")));
  history.newest = "log";
  const nodes = new Nodes([former], false, history);
  const members = [
    { http: former, role: "leader" },
    { http: current, role: "follower" },
  ];
  const status = { cluster_version: 11, members } as Parameters<Nodes["learn"]>[0];

  const beforeRequest = nodes.leadersNamed;
  nodes.answered(former, current);
  nodes.learn(status, beforeRequest);
  assert.equal(nodes.pick(true), current);

  nodes.learn(status, nodes.leadersNamed);
  assert.equal(nodes.pick(true), former);
});
