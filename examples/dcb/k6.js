// Adapter for the k6 suite of dcb.events: how it reads and appends in Cairn. README.md has the command.
const http = require("k6/http");

const node = __ENV.BASE_URI || "http://127.0.0.1:7010";
const headers = { "Content-Type": "application/json" };
if (__ENV.CAIRN_TOKEN) headers.Authorization = `Bearer ${__ENV.CAIRN_TOKEN}`;

// The suite has no concept of streams, so all of its events use this one.
const stream = "dcb-suite";

function post(path, body) {
  return http.post(node + path, JSON.stringify(body), { headers });
}

module.exports = {
  read(query, { from, limit, backwards } = {}) {
    let path = "/v1/query?limit=" + Math.min(limit || 10000, 10000);
    if (backwards) path += "&order=desc";
    if (from) path += backwards ? `&before=${from + 1}` : `&after=${from - 1}`;
    const events = [];
    while (path && !(events.length >= limit)) {
      const response = post(path, { query });
      if (response.status === 409) break; // from is past the newest event
      if (response.status !== 200) throw new Error(`read: ${response.status} ${response.body}`);
      const page = response.json();
      for (const { type, tags = [], data, position } of page.events) events.push({ type, tags, data, position });
      path = page.next;
    }
    return events;
  },

  readLastEvent(query) {
    return this.read(query, { backwards: true, limit: 1 })[0] || null;
  },

  append(events, condition) {
    const response = post("/v1/append", {
      events: events.map(({ type, tags, data }) => ({ stream, type, tags, data })),
      conditions: condition && [{ query: condition.failIfEventsMatch, after: condition.after }],
    });
    if (response.status !== 201 && response.status !== 409) throw new Error(`append: ${response.status} ${response.body}`);
    return {
      durationInMicroseconds: response.timings.duration * 1000,
      appendConditionFailed: response.status === 409,
    };
  },
};
