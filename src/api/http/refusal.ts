import { ArcticError } from '../../vocabulary/errors.ts';

interface Wire {
  /** Replaces the status of the error's code. */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** A refusal for which HTTP prescribes headers, or a more exact status than its code has. */
export class HttpRefusal extends ArcticError {
  readonly wire: Wire;

  constructor({ code, message, details }: ArcticError, wire: Wire) {
    super(code, message, details);
    this.wire = wire;
  }

  override get status(): number {
    return this.wire.status ?? super.status;
  }
}

/** RFC 6749 5.2 and RFC 6750 3 allow only printable ASCII in a description, without `"` and `\`. */
export const oauthText = (text: string): string => text.replaceAll('"', "'").replaceAll(/[^ -~]|\\/g, '?');

/** The value of WWW-Authenticate. */
export const challenge = (
  scheme: 'Basic' | 'Bearer',
  parameters: Readonly<Record<string, string>> = {},
): string =>
  `${scheme} ${Object.entries({ realm: 'arctic', ...parameters })
    .map(([name, value]) => `${name}="${oauthText(value)}"`)
    .join(', ')}`;

export const badHeader = (name: string, message: string): ArcticError =>
  new ArcticError('INVALID_REQUEST', `the header ${name} ${message}.`, [
    { pointer: `headers/${name.toLowerCase()}`, message },
  ]);
