import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** A JSON value, because the JDK has none: a Map, List, String, Number, Boolean or null. Your program may prefer a library. */
record Json(Object value) {
  /** Returns a field of an object. Its value is null if there is none. */
  Json get(String name) {
    return new Json(value instanceof Map<?, ?> fields ? fields.get(name) : null);
  }

  boolean has(String name) {
    return get(name).value != null;
  }

  String text() {
    return (String) value;
  }

  long number() {
    return ((BigDecimal) value).longValueExact();
  }

  List<Json> items() {
    return ((List<?>) value).stream().map(Json::new).toList();
  }

  @Override
  public String toString() {
    return write(value);
  }

  static String write(Object value) {
    if (value instanceof Map<?, ?> fields) {
      return fields.entrySet().stream()
          .map(field -> write(field.getKey()) + ":" + write(field.getValue()))
          .collect(Collectors.joining(",", "{", "}"));
    }
    if (value instanceof List<?> items) {
      return items.stream().map(Json::write).collect(Collectors.joining(",", "[", "]"));
    }
    if (value instanceof String text) {
      var quoted = new StringBuilder("\"");
      for (char c : text.toCharArray()) {
        quoted.append(c < ' ' || c == '"' || c == '\\' ? String.format("\\u%04x", (int) c) : String.valueOf(c));
      }
      return quoted.append('"').toString();
    }
    return String.valueOf(value);
  }

  /** Parses a response. Throws IllegalArgumentException if it is truncated or not JSON. */
  static Json parse(String text) {
    return new Json(new Parser(text).value());
  }

  private static final class Parser {
    private final String text;
    private int at;

    Parser(String text) {
      this.text = text;
    }

    Object value() {
      if (skip("{")) {
        var fields = new LinkedHashMap<String, Object>();
        while (!skip("}")) {
          String name = string();
          expect(":");
          fields.put(name, value());
          skip(",");
        }
        return fields;
      }
      if (skip("[")) {
        var items = new ArrayList<Object>();
        while (!skip("]")) {
          items.add(value());
          skip(",");
        }
        return items;
      }
      for (Boolean word : new Boolean[] {true, false, null}) {
        if (skip(String.valueOf(word))) {
          return word;
        }
      }
      if (text.startsWith("\"", at)) {
        return string();
      }
      int start = at;
      while (at < text.length() && "+-.0123456789eE".indexOf(text.charAt(at)) >= 0) {
        at++;
      }
      return new BigDecimal(text.substring(start, at));
    }

    private String string() {
      expect("\"");
      var string = new StringBuilder();
      for (char c = next(); c != '"'; c = next()) {
        string.append(c == '\\' ? escaped() : c);
      }
      return string.toString();
    }

    private char escaped() {
      char c = next();
      return switch (c) {
        case 'b' -> '\b';
        case 'f' -> '\f';
        case 'n' -> '\n';
        case 'r' -> '\r';
        case 't' -> '\t';
        case 'u' -> (char) Integer.parseInt("" + next() + next() + next() + next(), 16);
        default -> c;
      };
    }

    private char next() {
      if (at == text.length()) {
        throw new IllegalArgumentException("the JSON is cut off");
      }
      return text.charAt(at++);
    }

    private void expect(String token) {
      if (!skip(token)) {
        throw new IllegalArgumentException("the JSON lacks " + token + " at " + at);
      }
    }

    /** Skips white space, and consumes the token if it comes next. */
    private boolean skip(String token) {
      while (at < text.length() && Character.isWhitespace(text.charAt(at))) {
        at++;
      }
      boolean found = text.startsWith(token, at);
      at += found ? token.length() : 0;
      return found;
    }
  }
}
