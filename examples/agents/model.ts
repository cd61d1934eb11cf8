// Calls any OpenAI-compatible server, including a local one. Without an API key, it returns scripted answers.
const { OPENAI_API_KEY: key, OPENAI_BASE_URL: url = "https://api.openai.com/v1", MODEL = "gpt-5-mini" } = process.env;

export const model: string = key ? MODEL : "a script";

/** Streams the model's answer. Without an API key, it streams `otherwise`. */
export async function* ask(question: string, otherwise: string, signal: AbortSignal): AsyncGenerator<string> {
  if (!key) {
    for (const word of otherwise.split(/(?<= )/)) {
      await new Promise((resolve) => setTimeout(resolve, 150));
      signal.throwIfAborted();
      yield word;
    }
    return;
  }
  const response = await fetch(`${url}/chat/completions`, {
    method: "POST",
    headers: { authorization: `Bearer ${key}`, "content-type": "application/json" },
    body: JSON.stringify({ model, stream: true, messages: [{ role: "user", content: question }] }),
    signal,
  });
  if (!response.ok || !response.body)
    throw new Error(`the model's server answered ${response.status}: ${await response.text()}`);
  let rest = "";
  for await (const piece of response.body.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + piece).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) {
      if (!line.startsWith("data: {")) continue;
      yield JSON.parse(line.slice("data: ".length)).choices[0]?.delta?.content ?? "";
    }
  }
}
