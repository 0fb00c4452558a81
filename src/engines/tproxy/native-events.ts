/** Logs the events of the relay's threads. */

import { errnoName } from '../../native/addon.ts';
import { type LineLogger, PHASES } from '../contract.ts';
import type { WarnSeldom } from './rate-limited-log.ts';

export type LogEvent = (kind: string, subject: string, rest: readonly string[]) => void;

/** Kinds are those `Events::Emit` is called with in src/native/relay. */
export function createEventLog(logger: LineLogger, warnSeldom: WarnSeldom): LogEvent {
  return (kind, subject, [first = '', second = '', third = '', fourth = '']) => {
    switch (kind) {
      case 'stray':
        warnSeldom(
          `stray ${subject}`,
          { client: subject, mark: Number(first) },
          'connection refused: no service captured it',
        );
        return;
      case 'full':
        warnSeldom(
          `full ${subject}`,
          { limit: subject, service: first },
          'connection refused: a limit is reached',
        );
        return;
      case 'exit-full':
        warnSeldom(
          `exit-full ${first}`,
          { service: subject, peer: first },
          'connection refused: the exit is full',
        );
        return;
      case 'timeout':
        warnSeldom(
          `timeout ${subject}`,
          { service: subject, destination: first },
          'the exit timed out dialing a destination',
        );
        return;
      case 'dial-failed':
        if (errnoName(Number(fourth)) !== 'ETIMEDOUT')
          warnSeldom(
            `no-route ${subject}`,
            { service: subject, destination: `${second} port ${third}` },
            'the exit found no route to a destination',
          );
        return;
      case 'budget':
        warnSeldom(
          'budget',
          { flows: Number(subject), wanted: Number(first) },
          'the limit of open files allows fewer connections than configured; raise LimitNOFILE',
        );
        return;
      case 'refused':
        warnSeldom(
          `refused ${subject}`,
          { peer: subject, service: first, destination: second, source: third },
          'flow refused: no service and route of this peer allow the destination',
        );
        return;
      case 'looped':
        warnSeldom(
          `looped ${first}`,
          { peer: subject, service: first, destination: second },
          third === 'swapped'
            ? 'flow refused: the service loops back to its source; check whether its source and target are swapped'
            : "flow refused: it goes in a loop; 'arctic doctor' has the remedy",
        );
        return;
      case 'called':
        logger.info(
          { peer: subject },
          first === '1' ? 'the peer cannot be dialed, and calls back' : 'the peer no longer calls back',
        );
        return;
      case 'dial':
        warnSeldom(
          `dial ${subject}`,
          { peer: subject, error: errnoName(Number(first)) },
          'cannot dial a link to the peer',
        );
        return;
      case 'unreachable':
        warnSeldom(
          `unreachable ${subject}`,
          { peer: subject, service: first },
          'connection reset: timed out waiting for a link to the peer',
        );
        return;
      case 'lost':
        warnSeldom(
          `lost ${subject}`,
          { peer: subject, reason: first },
          'connection reset: its link to the peer was lost',
        );
        return;
      case 'suspended':
        warnSeldom(
          `suspended ${subject}`,
          { peer: subject, reason: first },
          'connections have lost their link to the peer, and wait for another',
        );
        return;
      case 'resumed':
        logger.info({ peer: subject }, 'connections have resumed on new links');
        return;
      case 'not-resumed':
        warnSeldom(
          `not-resumed ${subject} ${first}`,
          { peer: subject, reason: first },
          'connection reset: it cannot be resumed',
        );
        return;
      case 'reset':
        logger.info({ service_id: subject, connections: Number(first) }, 'connections reset');
        return;
      case 'handed-over':
        logger.info({ connections: Number(subject) }, 'handed over connections');
        return;
      case 'adopted':
        logger.info({ connections: Number(subject), reset: Number(first) }, 'took over connections');
        return;
      case 'handshake':
        // Port checks, and dials that a peer no longer needs, end before they name a session.
        if (subject === '' && /peer closed the link|reset by peer/.test(first))
          logger.debug({ reason: first }, 'carrier closed before its handshake');
        else warnSeldom(`handshake ${subject}`, { peer: subject, reason: first }, 'carrier handshake failed');
        return;
      case 'datagrams':
        warnSeldom(
          'datagrams',
          { port: Number(subject), error: errnoName(Number(first)) },
          'the UDP port cannot be opened: services with transport kcp are carried over TCP',
        );
        return;
      case 'kcp':
        if (PHASES[Number(first)] === 'down') {
          warnSeldom(
            `kcp ${subject}`,
            { peer: subject },
            'the peer does not answer over KCP: its services are carried over TCP until it does',
          );
        } else if (PHASES[Number(first)] === 'up')
          logger.info({ peer: subject }, 'the peer answers over KCP');
        return;
      case 'descriptors':
        warnSeldom('descriptors', {}, 'new connections are delayed: the process is out of file descriptors');
        return;
      case 'phase':
        logger.debug({ peer: subject, state: PHASES[Number(first)] }, 'the path over TCP has a new state');
        return;
      case 'idle':
        logger.debug({ peer: subject, reason: first }, 'idle carrier link closed');
        return;
    }
  };
}
