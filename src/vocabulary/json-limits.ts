/** No request comes near these. A megabyte beyond them holds `JSON.parse` and the validator for over 100 ms. */
const MOST_LEVELS = 64;
const MOST_KEYS = 1_000;
const MOST_VALUES = 150_000;

/** The limit that a JSON text exceeds, as the end of a sentence. Does not check the syntax. */
export function exceededJsonLimit(text: string, mostValues = MOST_VALUES): string | undefined {
  const outerKeys: number[] = [];
  let keys = 0;
  let values = 0;
  for (let at = 0; at < text.length; at += 1) {
    switch (text[at]) {
      case '"':
        for (at += 1; at < text.length && text[at] !== '"'; at += 1) if (text[at] === '\\') at += 1;
        break;
      case '{':
      case '[':
        if (outerKeys.push(keys) > MOST_LEVELS) return `is nested more than ${MOST_LEVELS} levels deep`;
        keys = 0;
        values += 1;
        break;
      case '}':
      case ']':
        keys = outerKeys.pop() ?? 0;
        break;
      case ':':
        if (++keys > MOST_KEYS) return `has an object with more than ${MOST_KEYS} keys`;
        break;
      case ',':
        if (++values > mostValues) return `has more than ${mostValues} values`;
        break;
    }
  }
  return undefined;
}

/** Undefined for a text that is not JSON, or exceeds a limit. */
export function parseBounded(text: string, mostValues?: number): unknown {
  try {
    return exceededJsonLimit(text, mostValues) === undefined ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}
