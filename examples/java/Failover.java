import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.stream.LongStream;

/**
 * Runs Invoices on an empty cluster, kills the leader, and checks that no event is lost or duplicated. The first
 * argument lists the node addresses, leader first. The remaining arguments are the command that kills it.
 */
final class Failover {
  private static final String NAME = "Zo\u00eb \"Z\" \\ \n\ud83d\ude00";
  private static final int INVOICES = 30; // before the kill, and again after it

  private Failover() {}

  public static void main(String[] args) throws Exception {
    var cairn = new Cairn(List.of(args[0].split(",")), null);
    List<Json> followed = new CopyOnWriteArrayList<>();
    List<String> acknowledged = new CopyOnWriteArrayList<>();
    var enough = new AtomicBoolean();

    start(() -> {
      cairn.follow("category=invoice", "0", (event, checkpoint) -> followed.add(event));
      return null;
    });
    var writers = new ArrayList<Thread>();
    for (int i = 0; i < 3; i++) {
      start(() -> {
        Invoices.mail(cairn, "1s");
        return null;
      });
      writers.add(start(() -> {
        while (!enough.get()) {
          acknowledged.add(Invoices.issue(cairn, NAME));
        }
        return null;
      }));
    }

    await("invoices before the kill", () -> acknowledged.size() >= INVOICES && !followed.isEmpty());
    check("the exit code of the kill", new ProcessBuilder(List.of(args).subList(1, args.length)).inheritIO().start().waitFor(), 0);
    int before = acknowledged.size();
    await("invoices after the kill", () -> acknowledged.size() >= before + INVOICES);
    enough.set(true);
    for (Thread writer : writers) {
      writer.join();
    }
    await("a mail and a timer for each invoice", () -> followed.size() >= 3 * acknowledged.size());

    checkLog(cairn, acknowledged, followed);
    checkErasure(cairn, followed.get(0));
    System.out.println(acknowledged.size() + " invoices, " + before + " of them before the kill: nothing was lost or doubled");
  }

  private static void checkLog(Cairn cairn, List<String> acknowledged, List<Json> followed) throws Exception {
    for (String type : List.of("InvoiceIssued", "InvoiceMailed", "InvoiceOverdue")) {
      var streams = cairn.query(Invoices.ofType(type), "0").events().stream().map(event -> event.get("stream").text());
      check("the streams with " + type, streams.sorted().toList(), acknowledged.stream().sorted().toList());
    }
    List<Json> issued = cairn.query(Invoices.ISSUED, "0").events();
    var numbers = issued.stream().map(event -> event.get("data").get("number").number()).toList();
    check("the numbers", numbers, LongStream.rangeClosed(1, acknowledged.size()).boxed().toList());
    check("the name", issued.get(0).get("data").get("name").text(), NAME);
    check("what the follower got", followed, cairn.query(Map.of("category", "invoice"), "0").events());
  }

  private static void checkErasure(Cairn cairn, Json invoice) throws Exception {
    Json tags = invoice.get("tags");
    cairn.erase(tags.items().get(0).text(), "a test");
    List<Json> events = cairn.query(Map.of("items", List.of(Map.of("tags", tags))), "0").events();
    check("what is erased", events.stream().map(event -> event.has("erased") && !event.has("data")).toList(), List.of(true, true, true));
  }

  /** Starts a thread whose failure ends the program. */
  private static Thread start(Callable<Void> task) {
    var thread = new Thread(() -> {
      try {
        task.call();
      } catch (Exception failure) {
        failure.printStackTrace();
        System.exit(1);
      }
    });
    thread.setDaemon(true);
    thread.start();
    return thread;
  }

  private static void await(String what, BooleanSupplier done) throws InterruptedException {
    for (int tries = 0; !done.getAsBoolean(); tries++) {
      if (tries == 12_000) {
        throw new AssertionError("waited two minutes for " + what);
      }
      Thread.sleep(10);
    }
  }

  private static void check(String what, Object got, Object want) {
    if (!got.equals(want)) {
      throw new AssertionError(what + ":\n  got  " + got + "\n  want " + want);
    }
  }
}
