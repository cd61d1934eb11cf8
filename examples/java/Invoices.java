import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/** Issues invoices with numbers that have no gaps, and mails each of them. */
final class Invoices {
  static final Object ISSUED = ofType("InvoiceIssued");

  private Invoices() {}

  /** Issues one invoice, and prints all events of invoices until it is overdue. The arguments are addresses of nodes. */
  public static void main(String[] args) throws IOException, InterruptedException {
    var cairn = new Cairn(args.length == 0 ? List.of("http://127.0.0.1:7010") : List.of(args), System.getenv("CAIRN_TOKEN"));
    var mailer = new Thread(() -> {
      try {
        mail(cairn, "2s");
      } catch (IOException | InterruptedException | Cairn.Refusal failure) {
        failure.printStackTrace();
        System.exit(1);
      }
    });
    mailer.setDaemon(true);
    mailer.start();

    String stream = issue(cairn, "Ann Example");
    cairn.follow("category=invoice", "0", (event, checkpoint) -> {
      System.out.println(event.get("type").text() + " " + event.get("data"));
      return !(event.get("stream").text().equals(stream) && event.get("type").text().equals("InvoiceOverdue"));
    });
  }

  /** Issues an invoice with the next number, even with concurrent writers. Returns its stream. */
  static String issue(Cairn cairn, String name) throws IOException, InterruptedException {
    String id = UUID.randomUUID().toString();
    // It only counts events, so an erasure changes no number.
    cairn.decide(ISSUED, issued -> List.of(Map.of(
        "stream", "invoice-" + id,
        "type", "InvoiceIssued",
        "tags", List.of("invoice:" + id),
        "data", Map.of("number", issued.size() + 1, "name", name))));
    return "invoice-" + id;
  }

  /** Mails each invoice, and has it become overdue unless it is paid in time. It runs until the thread is interrupted. */
  static void mail(Cairn cairn, String dueIn) throws IOException, InterruptedException {
    var group = Map.of("match", Map.of("types", List.of("InvoiceIssued")), "start", "beginning");
    cairn.request("PUT", "/v1/groups/invoice_mailer", group, Map.of());
    cairn.work("invoice_mailer", event -> {
      Json stream = event.get("stream");
      Json tags = event.get("tags");
      var paid = Map.of("items", List.of(Map.of("types", List.of("InvoicePaid"), "tags", tags)));
      var overdue = Map.of("stream", stream, "type", "InvoiceOverdue", "tags", tags);
      // The idempotency key prevents a second timer if the event is redelivered after a crash.
      cairn.appendIn(dueIn, "overdue-" + event.get("position"), List.of(overdue), List.of(Map.of("query", paid)));
      return List.of(Map.of("stream", stream, "type", "InvoiceMailed", "tags", tags, "data", Map.of("to", event.get("data").get("name"))));
    });
  }

  static Object ofType(String type) {
    return Map.of("items", List.of(Map.of("types", List.of(type))));
  }
}
