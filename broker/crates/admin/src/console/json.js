// Indents JSON token by token. Parsing and printing it would round large integers and lose duplicate keys.

const TOKEN = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g;
/** Deeper levels are not indented further, which bounds the result. */
const DEPTH_MAX = 16;

/**
 * The pieces of the indented text, or null if it is not a JSON object or array.
 * @param {string} source
 * @returns {{ kind: "key" | "string" | "literal" | "syntax", text: string }[] | null}
 */
export function indent(source) {
  try {
    if (!(JSON.parse(source) instanceof Object)) return null;
  } catch {
    return null;
  }
  const tokens = source.match(TOKEN) ?? [];
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, DEPTH_MAX))}`;
  const opens = (/** @type {string} */ token) => token === "{" || token === "[";
  const closes = (/** @type {string} */ token) => token === "}" || token === "]";
  return tokens.map((token, place) => {
    if (opens(token)) {
      depth++;
      return { kind: "syntax", text: closes(tokens[place + 1]) ? token : token + newLine() };
    }
    if (closes(token)) {
      depth--;
      return { kind: "syntax", text: opens(tokens[place - 1]) ? token : newLine() + token };
    }
    if (token === ",") return { kind: "syntax", text: token + newLine() };
    if (token === ":") return { kind: "syntax", text: ": " };
    if (!token.startsWith('"')) return { kind: "literal", text: token };
    return { kind: tokens[place + 1] === ":" ? "key" : "string", text: token };
  });
}
