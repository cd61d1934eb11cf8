/** A buffer of random hexadecimal digits. Generating them in bulk is ten times faster. */
let digits = "";

/** Returns a new UUIDv7. */
export function newId(): string {
  if (digits.length < 19) {
    const bytes = crypto.getRandomValues(new Uint8Array(2_000));
    digits = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  }
  const random = digits.slice(0, 19);
  digits = digits.slice(19);
  const time = Date.now().toString(16).padStart(12, "0");
  const variant = "89ab"[Number.parseInt(random.slice(0, 1), 16) % 4];
  return `${time.slice(0, 8)}-${time.slice(8)}-7${random.slice(1, 4)}-${variant}${random.slice(4, 7)}-${random.slice(7)}`;
}
