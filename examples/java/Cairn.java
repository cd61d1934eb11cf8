import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.HttpURLConnection;
import java.net.URI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.BiPredicate;
import java.util.function.Function;

/**
 * A small client of Cairn, as docs/http.md describes it. Any number of threads may use it.
 *
 * <p>Each call is retried at the other nodes for a minute, without storing anything twice. Then it throws an IOException, and
 * a change may or may not have happened. After a Refusal it has not.
 */
final class Cairn {
  private static final String ERROR = "urn:cairn:error:";
  private static final String KEY = "Idempotency-Key";
  private static final String LOG = "Cairn-Log";
  private static final Duration RETRY_FOR = Duration.ofMinutes(1);
  private static final int SILENCE_MILLIS = 30_000;

  /** A definitive rejection by the server, with a code such as condition-failed. */
  static final class Refusal extends RuntimeException {
    private static final long serialVersionUID = 1;
    final String code;

    Refusal(Json problem) {
      super(problem.toString());
      code = problem.get("type").text().substring(ERROR.length());
    }
  }

  /** The body of a response, and the log that its positions belong to. */
  record Response(Json body, String log) {}

  /** The events of a query. No other event matches it up to head. */
  record Found(List<Json> events, String head) {}

  /** Does the work for an event, and returns the events that are its result. */
  interface Handler {
    List<?> handle(Json event) throws Exception;
  }

  private final List<String> nodes;
  private final String token;
  private volatile int current;

  /** Takes addresses such as http://127.0.0.1:7010, and a token or null. */
  Cairn(List<String> nodes, String token) {
    this.nodes = List.copyOf(nodes);
    this.token = token;
  }

  /** Appends all events or none. */
  Json append(List<?> events, List<?> conditions) throws IOException, InterruptedException {
    return request("POST", "/v1/append", Map.of("events", events, "conditions", conditions), Map.of(KEY, newKey())).body();
  }

  /**
   * Schedules an append after a delay such as 15m. Conditions are checked when it fires. The key deduplicates timers.
   */
  Json appendIn(String delay, String key, List<?> events, List<?> conditions) throws IOException, InterruptedException {
    return request("POST", "/v1/append", Map.of("in", delay, "events", events, "conditions", conditions), Map.of(KEY, key)).body();
  }

  /** Returns the events that match a query after a position. Pass "0" for all events. */
  Found query(Object query, String after) throws IOException, InterruptedException {
    var events = new ArrayList<Json>();
    String path = "/v1/query?after=" + after;
    while (true) {
      Response page = request("POST", path, Map.of("query", query), Map.of());
      events.addAll(page.body().get("events").items());
      if (!page.body().has("next")) {
        return new Found(events, page.body().get("head") + "@" + page.log());
      }
      path = page.body().get("next").text();
    }
  }

  /** Passes a query's events to decide and appends the result. Retries if a matching event is appended concurrently. */
  void decide(Object query, Function<List<Json>, List<?>> decide) throws IOException, InterruptedException {
    var events = new ArrayList<Json>();
    String head = "0";
    for (int conflicts = 0; ; conflicts++) {
      Found found = query(query, head);
      events.addAll(found.events());
      head = found.head();
      List<?> decided = decide.apply(events);
      try {
        if (!decided.isEmpty()) {
          append(decided, List.of(Map.of("query", query, "after", head)));
        }
        return;
      } catch (Refusal refusal) {
        if (!refusal.code.equals("condition-failed")) {
          throw refusal;
        }
      }
      Thread.sleep(conflicts == 0 ? 0 : ThreadLocalRandom.current().nextInt(20));
    }
  }

  /**
   * Subscribes with a filter such as category=order, and passes each event and its checkpoint to take until it returns
   * false. Pass a checkpoint as after to resume, or "0" to start. Reconnects indefinitely while the cluster is down.
   */
  void follow(String filter, String after, BiPredicate<Json, String> take) throws InterruptedException {
    while (true) {
      int node = current;
      long pause = 0;
      HttpURLConnection http = null;
      try {
        http = open(node, "GET", "/v1/events?follow=true&" + filter + "&after=" + after, null, Map.of());
        if (http.getResponseCode() != 200) {
          pause = retryAfter(http);
        } else {
          var lines = new BufferedReader(new InputStreamReader(http.getInputStream(), UTF_8));
          for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            Json event = parse(line);
            if (event.has("position")) { // Skip control lines. An error recurs as the next HTTP status.
              after = event.get("position") + "@" + http.getHeaderField(LOG);
              if (!take.test(event, after)) {
                return;
              }
            }
          }
        }
      } catch (IOException broken) {
        System.err.println("following " + nodes.get(node) + ": " + broken);
      } finally {
        if (http != null) {
          http.disconnect();
        }
      }
      leave(node, pause);
    }
  }

  /** Handles the events of a group, one at a time, until the thread is interrupted. A handler has 30 seconds. */
  void work(String group, Handler handler) throws IOException, InterruptedException {
    while (!Thread.interrupted()) {
      Response leased = request("POST", "/v1/groups/" + group + "/lease", Map.of("wait", "5s"), Map.of(KEY, newKey()));
      for (Json delivery : leased.body().get("deliveries").items()) {
        handle(group, delivery, leased.log(), handler);
      }
    }
  }

  private void handle(String group, Json delivery, String log, Handler handler) throws IOException, InterruptedException {
    Json event = delivery.get("event");
    List<?> events;
    try {
      events = event.has("erased") ? List.of() : handler.handle(event);
    } catch (InterruptedException stop) {
      throw stop; // The event is redelivered when its lease expires.
    } catch (Exception failure) {
      settle(group, delivery, log, Map.of("result", "retry", "reason", failure.toString()));
      return;
    }
    if (events.isEmpty()) {
      settle(group, delivery, log, Map.of("result", "done"));
      return;
    }
    var settles = List.of(Map.of("group", group, "position", event.get("position"), "fence", delivery.get("fence")));
    try {
      request("POST", "/v1/append", Map.of("events", events, "settles", settles), Map.of(KEY, newKey(), LOG, log));
    } catch (Refusal refusal) {
      if (!Set.of("lease-lost", "already-settled").contains(refusal.code)) {
        settle(group, delivery, log, Map.of("result", "park", "reason", refusal.getMessage()));
      }
    }
  }

  private void settle(String group, Json delivery, String log, Map<String, String> outcome) throws IOException, InterruptedException {
    var result = new HashMap<String, Object>(outcome);
    result.put("position", delivery.get("event").get("position"));
    result.put("fence", delivery.get("fence"));
    request("POST", "/v1/groups/" + group + "/settle", Map.of("results", List.of(result)), Map.of(LOG, log));
  }

  /** Erases the data of all events with a tag. */
  Json erase(String tag, String reason) throws IOException, InterruptedException {
    return request("POST", "/v1/erasures", Map.of("tag", tag, "reason", reason), Map.of(KEY, newKey())).body();
  }

  /** Sends any request that is safe to repeat. The body may be null. */
  Response request(String method, String path, Object body, Map<String, String> headers) throws IOException, InterruptedException {
    long end = System.nanoTime() + RETRY_FOR.toNanos();
    IOException unknown = null; // why an earlier attempt may have been stored
    while (true) {
      int node = current;
      long pause = 0;
      try {
        HttpURLConnection http = open(node, method, path, body, headers);
        if (http.getResponseCode() / 100 == 2) {
          try (var in = http.getInputStream()) {
            String text = new String(in.readAllBytes(), UTF_8);
            return new Response(parse(http.getResponseCode() == 204 ? "null" : text), http.getHeaderField(LOG));
          }
        }
        pause = retryAfter(http);
      } catch (IOException failure) {
        unknown = failure;
      } catch (Refusal refusal) {
        // The server deduplicates before it checks conditions, but after other checks, such as authentication.
        boolean mayBeStored = unknown != null && headers.containsKey(KEY);
        if (mayBeStored && !Set.of("condition-failed", "lease-lost", "already-settled").contains(refusal.code)) {
          throw new IOException("refused, but an earlier attempt may have been stored", refusal);
        }
        throw refusal;
      }
      if (System.nanoTime() + Duration.ofSeconds(pause).toNanos() - end > 0) {
        throw new IOException("no node has served " + method + " " + path, unknown);
      }
      leave(node, pause);
    }
  }

  /** Returns the seconds to wait after a transient error that stored nothing. Throws for all other errors. */
  private static long retryAfter(HttpURLConnection http) throws IOException {
    int status = http.getResponseCode();
    Json problem;
    try (var in = http.getErrorStream()) {
      problem = parse(in == null ? "null" : new String(in.readAllBytes(), UTF_8));
    }
    boolean fromNode = problem.get("type").value() instanceof String type && type.startsWith(ERROR);
    if (fromNode && Set.of(429, 503, 507).contains(status)) {
      return http.getHeaderFieldLong("Retry-After", 0);
    }
    if (fromNode && status / 100 == 4) {
      throw new Refusal(problem);
    }
    throw new IOException("status " + status + ": " + problem);
  }

  /** Uses HttpURLConnection, because HttpClient has no idle timeout for response bodies. */
  private HttpURLConnection open(int node, String method, String path, Object body, Map<String, String> headers) throws IOException {
    var http = (HttpURLConnection) URI.create(nodes.get(node) + path).toURL().openConnection();
    http.setRequestMethod(method);
    http.setConnectTimeout(2_000);
    http.setReadTimeout(SILENCE_MILLIS);
    http.setRequestProperty("Accept", "*/*");
    headers.forEach(http::setRequestProperty);
    if (token != null) {
      http.setRequestProperty("Authorization", "Bearer " + token);
    }
    if (body != null) {
      http.setRequestProperty("Content-Type", "application/json");
      http.setDoOutput(true);
      try (var out = http.getOutputStream()) {
        out.write(Json.write(body).getBytes(UTF_8));
      }
    }
    return http;
  }

  /** Fails over to the next node, after a pause. */
  private void leave(int node, long seconds) throws InterruptedException {
    current = (node + 1) % nodes.size();
    Thread.sleep(seconds * 1000 + ThreadLocalRandom.current().nextInt(50, 150));
  }

  private static Json parse(String text) throws IOException {
    try {
      return Json.parse(text);
    } catch (IllegalArgumentException broken) {
      throw new IOException("the response is not from a node, or is cut off", broken);
    }
  }

  private static String newKey() {
    return UUID.randomUUID().toString();
  }
}
