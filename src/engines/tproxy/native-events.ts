/** The events of the relay's threads, and their lines in the log. */

import { errnoName } from '../../native/addon.ts';
import type { LineLogger, Phase, TunnelLink } from '../contract.ts';
import type { Failures, FlowView, TestFlow } from './contract.ts';
import type { WarnSeldom } from './rate-limited-log.ts';

type Peer = { peer: string };
type Service = { service: string };
type Ended = Peer & { reason: string };

/** The calls of `Events::Emit` in src/native/relay. An `error` is an errno. */
interface Events {
  // Questions and answers.
  session: { id: string };
  want: Peer;
  own: { question: string; clientPort: number };
  hub: { question: string };
  flows: { token: number; flows: FlowView[] };
  test: TestFlow;
  'tunnel-link': TunnelLink;
  // About a service.
  client: Service & { address: string };
  found: Service;
  full: Service & { limit: string };
  'exit-full': Service & Peer;
  crowded: Service;
  timeout: Service & { destination: string };
  'dial-failed': Service & { flow: Failures['flow']; error: number; inRow: number; waitedMs: number };
  broken: Service & { flow: Failures['flow']; reason: string };
  refused: Service & Peer & { destination: string; source: string };
  denied: { counter: number; source: string; destination: string; port: number };
  withdrawn: { connections: number };
  looped: Service & Peer & { destination: string; loop: string };
  unreachable: Service & Peer;
  reset: { service_id: string; connections: number };
  // About a peer.
  path: unknown;
  phase: Peer & { state: Phase };
  kcp: Peer & { state: Phase };
  called: Peer & { called: boolean };
  dial: Peer & { error: number };
  handshake: Ended;
  idle: Ended;
  lost: Ended;
  suspended: Ended;
  resumed: Peer;
  'not-resumed': Ended;
  // About this host.
  stray: { client: string; mark: number };
  budget: { flows: number; wanted: number };
  datagrams: { port: number; error: number };
  descriptors: unknown;
  'api-port': unknown;
  proved: { address: string };
  'handed-over': { connections: number };
  adopted: { connections: number; reset: number };
}

export type RelayEvent = { [Kind in keyof Events]: { kind: Kind } & Events[Kind] }[keyof Events];

/** A line of the log has the fields of its event, unless it names others. Warnings with one `subject` are rate-limited together. */
interface Line {
  readonly level: 'debug' | 'info' | 'warn';
  readonly text: string;
  readonly subject?: string;
  readonly fields?: object;
}

const warn = (subject: string, text: string): Line => ({ level: 'warn', subject, text });
const info = (text: string): Line => ({ level: 'info', text });
const debug = (text: string): Line => ({ level: 'debug', text });

export function logEvent(event: RelayEvent, logger: LineLogger, warnSeldom: WarnSeldom): void {
  const line = lineOf(event);
  if (line === undefined) return;
  const { kind, ...fields } = 'error' in event ? { ...event, error: errnoName(event.error) } : event;
  if (line.level === 'warn') warnSeldom(`${kind} ${line.subject}`, line.fields ?? fields, line.text);
  else logger[line.level](fields, line.text);
}

function lineOf(event: RelayEvent): Line | undefined {
  switch (event.kind) {
    case 'stray':
      return warn(event.client, 'connection refused: no service captured it');
    case 'full':
      return warn(event.limit, 'connection refused: a limit is reached');
    case 'crowded':
      return warn(event.service, 'new connections take the tunnel: a relay is near its limit');
    case 'exit-full':
      return warn(event.peer, 'connection refused: the exit is full');
    case 'timeout':
      return warn(event.service, 'the exit timed out connecting to a destination');
    case 'dial-failed': {
      if (errnoName(event.error) === 'ETIMEDOUT') return undefined;
      const { service, flow } = event;
      const destination = `${flow.destination} port ${flow.port}`;
      return {
        ...warn(service, 'the exit found no route to a destination'),
        fields: { service, destination },
      };
    }
    case 'budget':
      return warn('', 'the limit of open files allows fewer connections than configured; raise LimitNOFILE');
    case 'refused':
      return warn(event.peer, 'flow refused: no service and route of this peer allow the destination');
    case 'looped':
      return warn(
        event.service,
        event.loop === 'swapped'
          ? 'flow refused: the service loops back to its source; check whether its source and target are swapped'
          : "flow refused: it goes in a loop; 'arctic doctor' has the remedy",
      );
    case 'called':
      return info(
        event.called
          ? 'cannot connect to the peer, so the peer opens the carrier connections'
          : 'the peer no longer opens the carrier connections',
      );
    case 'dial':
      return warn(event.peer, 'cannot open a carrier connection to the peer');
    case 'unreachable':
      return warn(event.peer, 'connection reset: timed out waiting for a link to the peer');
    case 'lost':
      return warn(event.peer, 'connection reset: its link to the peer was lost');
    case 'suspended':
      return warn(event.peer, 'connections have lost their link to the peer, and wait for another');
    case 'resumed':
      return info('connections have resumed on new links');
    case 'not-resumed':
      return warn(`${event.peer} ${event.reason}`, 'connection reset: it cannot be resumed');
    case 'reset':
      return info('connections reset');
    case 'withdrawn':
      return info('connections reset: an access rule denies them');
    case 'handed-over':
      return info('handed over connections');
    case 'adopted':
      return info('took over connections');
    case 'handshake':
      // Port checks, and dials that a peer no longer needs, end before they name a session.
      if (event.peer === '' && /peer closed the link|reset by peer/.test(event.reason))
        return debug('carrier closed before its handshake');
      return warn(event.peer, 'carrier handshake failed');
    case 'datagrams':
      return warn('', 'the UDP port cannot be opened: services with transport kcp are carried over TCP');
    case 'kcp':
      if (event.state === 'up') return info('the peer responds over KCP');
      if (event.state !== 'down') return undefined;
      return warn(
        event.peer,
        'the peer does not respond over KCP: its services are carried over TCP until it does',
      );
    case 'descriptors':
      return warn('', 'new connections are delayed: the process is out of file descriptors');
    case 'phase':
      return debug('the path over TCP has a new state');
    case 'idle':
      return debug('idle carrier link closed');
    default:
      return undefined;
  }
}
