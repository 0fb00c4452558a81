/**
 * Reads and changes arctic.env by the rules of systemd (systemd.exec(5), EnvironmentFile=). The file is handled as bytes, one
 * to a character, because systemd accepts comments in any encoding.
 */
import { isUtf8 } from 'node:buffer';
import { isDeepStrictEqual } from 'node:util';

type Values = Readonly<Record<string, string>>;

/** Asked only for a file that versions of systemd read differently. */
type SystemdVersion = () => number;

export interface EnvironmentFile {
  readonly values: Values;
  /** The lines that systemd skips, in words. They quote nothing, since a line may hold a secret. */
  readonly ignored: readonly string[];
  /** Why systemd skips the whole file. */
  readonly fault: string | undefined;
}

const BYTE_ORDER_MARK = '\xef\xbb\xbf';
/** Before this version, a backslash continues a comment on the next line. */
const ONE_LINE_COMMENTS_SINCE = 254;

/** A quote that is not closed extends to the end of the file. */
const QUOTED = /[ \t]*(?:'([^']*)'?|"((?:[^"\\]|\\.?)*)"?)/gs;
const REST_OF_LINE = /(?:[^\\\r\n]|\\.?)*/.source;
/** Quotes count only before the first bare character of a value. */
const VALUE = `(?<quoted>(?:${QUOTED.source})*)[ \\t]*(?<bare>${REST_OF_LINE})`;

interface Statement {
  readonly text: string;
  readonly at: number;
  /** Undefined for a comment, and for a line without `=`. */
  readonly name: string | undefined;
  readonly value: string;
}

const unquote = (quoted: string): string =>
  quoted.replace(
    QUOTED,
    (_, single?: string, double = '') => single ?? double.replace(/\\(?:(["\\`$])|\n|$)/g, '$1'),
  );

const unescapeBare = (bare: string): string => bare.replace(/\\(?:[\r\n]|$|(.))|[ \t]+$/gs, '$1');

function statementsOf(text: string, version: SystemdVersion): Statement[] {
  const continued = /[#;].*\\$/m.test(text) && version() < ONE_LINE_COMMENTS_SINCE;
  const comment = `[#;]${continued ? REST_OF_LINE : '[^\\r\\n]*'}`;
  const statement = new RegExp(`${comment}|(?<name>[^ \\t\\r\\n][^=\\r\\n]*)(?:=${VALUE})?`, 'gs');
  return [...text.matchAll(statement)].map((match) => {
    const { name, quoted = '', bare } = match.groups ?? {};
    return {
      text: match[0],
      at: match.index,
      name: bare === undefined ? undefined : name?.replace(/[ \t]+$/, ''),
      value: unquote(quoted) + unescapeBare(bare ?? ''),
    };
  });
}

const decode = (bytes: string): string => Buffer.from(bytes, 'latin1').toString();

const isText = (bytes: string): boolean =>
  isUtf8(Buffer.from(bytes, 'latin1')) && !/\p{Noncharacter_Code_Point}/u.test(decode(bytes));

export function parseEnvironmentFile(content: Buffer, version: SystemdVersion): EnvironmentFile {
  const unusable = (fault: string) => ({ values: {}, ignored: [], fault });
  if (content.includes(0)) return unusable('it contains NUL bytes, so it may be UTF-16');
  const whole = content.toString('latin1');
  const line = (at: number, after = 0) => `line ${whole.slice(0, at).split(/\r\n?|\n/).length + after}`;
  const values = new Map<string, string>();
  const ignored: string[] = [];
  for (const { text, at, name, value } of statementsOf(whole, version)) {
    if (name !== undefined && !isText(`${name}=${value}`)) return unusable(`${line(at)} is not UTF-8`);
    if (name !== undefined && /^[A-Za-z_]\w*$/.test(name)) values.set(name, decode(value));
    else if (/^\s*([#;]|$)/.test(text.replace(BYTE_ORDER_MARK, ''))) {
      if (/\n\s*\w/.test(text)) ignored.push(`${line(at, 1)} follows a comment that ends in a backslash`);
    } else if (text.startsWith(BYTE_ORDER_MARK)) ignored.push(`${line(at)} begins with a byte order mark`);
    else ignored.push(`${line(at)} is not NAME=value`);
  }
  return { values: Object.fromEntries(values), ignored, fault: undefined };
}

function assignment(name: string, value: string): string {
  const word = /^[\w.:/@%+,[\]-]*$/.test(value) ? value : `"${value.replaceAll(/["\\]/g, '\\$&')}"`;
  return Buffer.from(`${name}=${word}`).toString('latin1');
}

/**
 * The file with these settings; all other bytes stay. A repeated name gets the value in every place.
 * Undefined if systemd would not read the settings, as after a quote that is not closed.
 */
export function mergeEnvironment(
  content: Buffer,
  settings: Values,
  version: SystemdVersion,
): Buffer | undefined {
  let whole = content.toString('latin1');
  const newline = whole.includes('\r\n') ? '\r\n' : '\n';
  for (const [name, value] of Object.entries(settings)) {
    const places = statementsOf(whole, version).filter((statement) => statement.name === name);
    // A missing quote makes the later settings part of this value, and they would be deleted with it.
    if (places.some((place) => /\n\s*\S/.test(place.value))) return undefined;
    for (const { at, text } of places.filter((place) => decode(place.value) !== value).reverse())
      whole = whole.slice(0, at) + assignment(name, value) + whole.slice(at + text.length);
    if (places.length > 0) continue;
    if (/[^\n]$/.test(whole)) whole += newline;
    // An empty line ends a continuation.
    if (whole.endsWith('\\\n')) whole += newline;
    whole += assignment(name, value) + newline;
  }
  const merged = Buffer.from(whole, 'latin1');
  const wanted = { ...parseEnvironmentFile(content, version).values, ...settings };
  return isDeepStrictEqual(parseEnvironmentFile(merged, version).values, wanted) ? merged : undefined;
}
