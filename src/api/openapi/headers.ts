/** The headers of the API, and the operations that have each. */
import type { Operation } from '../schemas/operation.ts';

interface RequestHeader {
  readonly description: string;
  readonly example: string;
  readonly takenBy: (method: string, operation: Operation) => boolean;
}

const changes: RequestHeader['takenBy'] = (method, { transient }) => method !== 'GET' && !transient;

export const REQUEST_HEADERS: Readonly<Record<string, RequestHeader>> = {
  'X-Arctic-Peer': {
    description:
      'Forwards the request to this member. A peer with `api_access: internal` does not forward requests.',
    example: 'peer_01JD0000000000000000000000',
    takenBy: () => true,
  },
  'X-Request-Id': {
    description: "Sets the correlation ID of the request's events and log entries.",
    example: 'ticket-4711',
    takenBy: () => true,
  },
  'If-Match': {
    description:
      'ETags or versions of a peer, service, route or credential. The change fails with 409 unless one is current.',
    example: '"3"',
    takenBy: (_method, { versioned }) => versioned === true,
  },
  'If-None-Match': {
    description: 'The weak ETag of an earlier response. The API returns 304 if the response is unchanged.',
    example: 'W/"n4bQgYhMfWWaL-qgxVrQFa"',
    takenBy: (method) => method === 'GET',
  },
  'Idempotency-Key': {
    description:
      'For 7 days, the same agent returns the original result for a repeated request. Reusing a double-quoted key with a different body returns 422.',
    example: '"create-web-1"',
    takenBy: changes,
  },
  'X-Arctic-Fence': {
    description: 'The number of the cluster lock that the client holds.',
    example: '7',
    takenBy: changes,
  },
  'X-Arctic-Reason': {
    description:
      'The reason for the change, which is signed along with the change: up to 500 characters of percent-encoded UTF-8.',
    example: 'CHG-4711%20new%20printer%20network',
    takenBy: changes,
  },
  'Last-Event-ID': {
    description: 'Resumes an event stream after this position.',
    example: '4711',
    takenBy: (_method, { id }) => id === 'listEvents',
  },
};

export const ANSWER_HEADERS = {
  'X-Request-Id': "Identifies the request in events and in the agent's log.",
  ETag: 'A strong tag is a version, for If-Match. A weak tag is a digest of the response, for If-None-Match.',
  Location: 'The path of the new resource.',
  'Content-Disposition': 'A file name for the export.',
  'WWW-Authenticate': 'The challenge of RFC 6750, with the error and the missing scope.',
  'Retry-After': 'Seconds to wait.',
};

export function answerHeaders(status: number, method = '', id = ''): readonly string[] {
  const sent: Record<keyof typeof ANSWER_HEADERS, boolean> = {
    'X-Request-Id': true,
    ETag: status === 201 || (status < 400 && (method === 'GET' || method === 'PUT')),
    Location: id === 'createService',
    'Content-Disposition': id === 'exportAudit',
    'WWW-Authenticate': status === 401 || status === 403,
    'Retry-After': status === 429,
  };
  return Object.entries(sent).flatMap(([name, is]) => (is ? [name] : []));
}
