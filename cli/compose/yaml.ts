/** Parses YAML within limits. The library has none, and its checks of keys and aliases take squared time. */
import {
  type Alias,
  Composer,
  CST,
  type Document,
  isAlias,
  isCollection,
  isNode,
  isPair,
  Lexer,
  type Node,
  Parser,
} from 'yaml';
import type { Fault } from './diagnostic.ts';
import { MOST_FAULTS } from './reader.ts';

/** Some 150,000 routes. No valid file of this size has more tokens or list entries than allowed below. */
export const MOST_BYTES = 8 * 1_048_576;
const MOST_TOKENS = 4_000_000;
const MOST_ENTRIES = 300_000;
/** Of `peers` and `services`: a service between every two of a hundred peers. */
const MOST_TOP_ENTRIES = 10_000;
const MOST_KEYS = 100;
const MOST_LEVELS = 32;
const MOST_VALUE_LENGTH = 8_192;

export interface Yaml {
  readonly document: Document.Parsed;
  readonly targets: ReadonlyMap<Alias, Node>;
}

class Refused extends Error {
  readonly fault: Fault;

  constructor(start: number, message: string) {
    super(message);
    this.fault = { at: { start, end: start + 1 }, message };
  }
}

const isList = (token: CST.Token): boolean =>
  token.type === 'block-seq' || (token.type === 'flow-collection' && token.start.source === '[');

/** Checks the limits token by token, so a refusal costs only the text before it. */
function* tokensOf(text: string, onOffset: (offset: number) => void): Generator<CST.Token> {
  const parser = new Parser();
  let tokens = 0;
  let entries = 0;
  let errors = 0;
  for (const lexeme of new Lexer().lex(text)) {
    const { offset, stack } = parser;
    for (const token of parser.next(lexeme)) {
      yield token;
      if (token.type === 'error' && ++errors === MOST_FAULTS) return;
    }
    if (lexeme === CST.SCALAR) continue;
    if (++tokens % 10_000 === 0) onOffset(offset);
    if (tokens > MOST_TOKENS) throw new Refused(offset, `the file has more than ${MOST_TOKENS} YAML tokens`);
    if (lexeme.length > MOST_VALUE_LENGTH && (!lexeme.startsWith('#') || CST.isScalar(stack.at(-1))))
      throw new Refused(offset, `this value has more than ${MOST_VALUE_LENGTH} characters`);
    const inner = stack.at(-1);
    if (!CST.isCollection(inner)) continue;
    // The stack begins with the document.
    const level = stack.length - 1;
    if (level > MOST_LEVELS)
      throw new Refused(offset, `the file is nested more than ${MOST_LEVELS} levels deep`);
    // The parser opens an item for the comments after the last one.
    const items = inner.items.length - 1;
    if (!isList(inner)) {
      if (items > MOST_KEYS) throw new Refused(inner.offset, `this mapping has more than ${MOST_KEYS} keys`);
    } else if (level <= 2 && items > MOST_TOP_ENTRIES)
      throw new Refused(inner.offset, `this list has more than ${MOST_TOP_ENTRIES} entries`);
    else if (/^[-,[]$/.test(lexeme) && ++entries > MOST_ENTRIES)
      throw new Refused(offset, `the lists of the file have more than ${MOST_ENTRIES} entries in all`);
  }
  yield* parser.end();
}

/** Finds the target of each alias in one pass, and refuses aliases that would multiply the file. */
function resolveAliases(root: Node | null): Map<Alias, Node> {
  const targets = new Map<Alias, Node>();
  const anchors = new Map<string, { readonly node: Node; length: number }>();
  let repeated = 0;
  const walk = (node: unknown): void => {
    if (isPair(node)) {
      walk(node.key);
      walk(node.value);
    }
    if (!isNode(node)) return;
    const [start = 0, end = 0] = node.range ?? [];
    if (isAlias(node)) {
      const anchor = anchors.get(node.source);
      if (anchor === undefined) return;
      targets.set(node, anchor.node);
      repeated += anchor.length;
      if (repeated > MOST_BYTES)
        throw new Refused(start, `aliases repeat more than ${MOST_BYTES / 1_048_576} MiB of text`);
      return;
    }
    // Endless for an alias inside its own anchor.
    const anchor = { node, length: Number.POSITIVE_INFINITY };
    if (node.anchor !== undefined) anchors.set(node.anchor, anchor);
    const before = repeated;
    if (isCollection(node)) node.items.forEach(walk);
    anchor.length = end - start + repeated - before;
  };
  walk(root);
  return targets;
}

function syntaxFault(message: string, [start, end]: readonly [number, number, ...number[]]): Fault {
  const sentence = (message.split(/\n|; please/)[0] ?? '').replace(/[.:]$/, '');
  return {
    at: { start, end: Math.max(start + 1, end) },
    message: `not valid YAML: ${sentence.slice(0, 1).toLowerCase()}${sentence.slice(1)}`,
  };
}

export function parseYaml(
  text: string,
  onOffset: (offset: number) => void = () => {},
): Yaml | { readonly faults: readonly Fault[] } {
  // The library makes an Error of every slip, and a million stack traces take gigabytes.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    const composer = new Composer({ logLevel: 'error', resolveKnownTags: false });
    const [document, second] = composer.compose(tokensOf(text, onOffset), true, text.length);
    const faults = (document?.errors ?? [])
      .slice(0, MOST_FAULTS)
      .map(({ message, pos }) => syntaxFault(message, pos));
    if (second !== undefined) faults.push(syntaxFault('source contains multiple documents', second.range));
    if (document === undefined || faults.length > 0) return { faults };
    return { document, targets: resolveAliases(document.contents) };
  } catch (error) {
    return { faults: [error instanceof Refused ? error.fault : syntaxFault('it cannot be parsed', [0, 1])] };
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}
