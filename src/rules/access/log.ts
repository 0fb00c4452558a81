/**
 * The kernel's part of the access log: counts of the refused connections. Pure.
 *
 * Each client may add only so many keys a second, so a scan cannot fill the maps and hide other clients. The rest of the scan is
 * counted under its client alone.
 */
import type { IpFamily, NftChain, NftExpression, NftRule, NftSet } from '../../kernel/contract.ts';
import {
  compare,
  countInMap,
  jumpTo,
  limitInMap,
  loadMeta,
  loadPayload,
  lookupSet,
  matchFamily,
  renewInSet,
  verdict,
} from '../../kernel/nft/expressions.ts';
import { loadNoPort } from '../shared/flow-keys.ts';
import { ADDRESSES, FAMILIES, loadAddress } from '../shared/select.ts';
import { tcp, udp } from '../shared/shortcuts.ts';
import { loadSample, tally, tallyMap } from '../shared/tally.ts';
import { timedSet } from '../state.ts';

/** A client that lacks some `allow` rules stays below both. */
const [KEYS_A_SECOND, BURST] = [2, 100];

const endsOf = (family: IpFamily) =>
  [`${family}_addr`, `${family}_addr`, 'inet_service', 'inet_proto'] as const;
const logged = (family: IpFamily): NftSet => timedSet('logged', family, endsOf(family));
const rates = (family: IpFamily): NftSet => tallyMap('log_rates', family, [`${family}_addr`]);
/** A key has the rule's counter, the client, the server, the port and the protocol. */
export const loggedFlows = (family: IpFamily): NftSet =>
  tallyMap('logged_flows', family, ['mark', ...endsOf(family)]);
export const loggedClients = (family: IpFamily): NftSet =>
  tallyMap('logged_clients', family, ['mark', `${family}_addr`]);

export const logSets = FAMILIES.flatMap((family) =>
  [logged, rates, loggedFlows, loggedClients].map((set) => set(family)),
);

const back = verdict('return');
const wordsOf = (family: IpFamily): number => ADDRESSES[family].length / 4;
const withoutPorts = ['06', '11'].flatMap((protocol) => [loadMeta('l4proto'), compare('!=', protocol)]);

/** One rule for each kind of protocol. `ends` loads the client, the server, the port and the protocol from a register on. */
function forEachForm(
  comment: string,
  family: IpFamily,
  act: (ends: (slot: number) => readonly NftExpression[]) => readonly NftExpression[],
): readonly NftRule[] {
  const words = wordsOf(family);
  return Object.entries({ TCP: tcp, UDP: udp, 'without ports': withoutPorts }).map(([form, match]) => ({
    comment: `${comment}, ${family}, ${form}`,
    expressions: [
      ...matchFamily(family),
      ...match,
      ...act((slot) => [
        loadAddress(family, 'source', 'packet', slot),
        loadAddress(family, 'dest', 'packet', slot + words),
        ...(match === withoutPorts
          ? loadNoPort(slot + 2 * words)
          : [loadPayload('transport', 2, 2, slot + 2 * words)]),
        loadMeta('l4proto', slot + 2 * words + 1),
      ]),
    ],
  }));
}

export const admissionChain: NftChain = {
  name: 'access_log_admit',
  rules: FAMILIES.flatMap((family) => [
    ...forEachForm('the log names it', family, (ends) => [...ends(0), lookupSet(logged(family).name), back]),
    ...forEachForm('its client is below the rate', family, (ends) => [
      loadAddress(family, 'source'),
      ...loadSample(family, wordsOf(family)),
      limitInMap(rates(family).name, wordsOf(family), KEYS_A_SECOND, BURST),
      ...ends(0),
      renewInSet(logged(family).name),
    ]),
  ]),
};

/**
 * The rules of a chain that notes one packet.
 * @param loadCounter leaves the counter of the deciding rule in the first register
 */
export const logRules = (
  families: readonly IpFamily[],
  loadCounter: readonly NftExpression[],
): readonly NftRule[] => [
  { comment: 'may the log name it', expressions: [jumpTo(admissionChain.name)] },
  ...families.flatMap((family) => [
    // The sample is the middle of the key, because the registers have no room for both.
    ...forEachForm('count it', family, (ends) => [
      ...ends(0),
      lookupSet(logged(family).name),
      ...loadCounter,
      ...ends(1),
      countInMap(loggedFlows(family).name, 1),
      back,
    ]),
    {
      comment: `count its client, ${family}`,
      expressions: [
        ...matchFamily(family),
        ...loadCounter,
        loadAddress(family, 'source', 'packet', 1),
        ...tally(loggedClients(family).name, family, 1 + wordsOf(family)),
      ],
    },
  ]),
];
