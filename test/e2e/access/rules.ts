/** Draws access rules for a company, and says what they mean. It shares no code with the product. */
import ipaddr from 'ipaddr.js';
import { type Company, hostsOf, networksOf } from '../routed/offices.ts';

export const PORTS = [443, 5_060, 8_016];
const PORT_LISTS = ['443', '5060,8000-8100', '1024-65535', '1-5059', '8016'];

export const within = (address, cidr) => {
  const [one, network] = [ipaddr.parse(address), ipaddr.parseCIDR(cidr)];
  return one.kind() === network[0].kind() && one.match(network);
};

export const GROUP = 'tills';
/** The last host of each office. */
export const tillsOf = (office, families) =>
  families.map((one) => `${hostsOf(office).at(-1).address(one)}/${one === 4 ? 32 : 128}`);

export function passes({ offices }: Company, rules, { source, destination, protocol, port }): boolean {
  const isAt = (office, address) => networksOf(office, [4, 6]).some((cidr) => within(address, cidr));
  const sitesOf = (end) =>
    end === 'branches' ? offices.slice(1) : offices.filter(({ name }) => name === end);
  const has = (address) => (end) =>
    end === 'all' ||
    (end === GROUP && offices.some((one) => tillsOf(one, [4, 6]).some((cidr) => within(address, cidr)))) ||
    (end.includes('/') ? within(address, end) : sitesOf(end).some((one) => isAt(one, address)));
  const hasPort = (range) => range.split('-')[0] <= port && port <= range.split('-').at(-1);
  const matches = (action) => (rule) =>
    rule.action === action &&
    !rule.log_only &&
    rule.from.some(has(source)) &&
    rule.to.some(has(destination)) &&
    (rule.protocol ?? protocol) === protocol &&
    (!rule.ports || (protocol !== 'icmp' && rule.ports.split(',').some(hasPort)));
  return !rules.some(matches('block')) && (!rules.some(matches('deny')) || rules.some(matches('allow')));
}

export function drawRules({ offices, families }: Company, random) {
  const pick = (list) => list[Math.floor(random.fraction() * list.length)];
  const kinds = [
    ['all', 'branches'],
    [GROUP, ...offices.map(({ name }) => name)],
    offices.flatMap((office) => networksOf(office, families)),
    offices
      .flatMap(hostsOf)
      .flatMap((host) => families.map((one) => `${host.address(one)}/${one === 4 ? 32 : 128}`)),
    ['10.0.0.0/8', '10.91.0.0/17', 'fd90::/14', 'internet'],
  ];
  const ends = () => [...new Set(Array.from({ length: pick([1, 1, 2, 3]) }, () => pick(pick(kinds))))];
  const draw = (action) => {
    const protocol = pick([null, null, 'tcp', 'udp', 'icmp']);
    const ports = protocol === 'icmp' ? null : pick([null, pick(PORT_LISTS)]);
    return { action, from: ends(), to: ends(), protocol, ports };
  };
  const wide = {
    action: 'deny',
    from: [pick([...kinds[0], ...kinds[1]])],
    to: ['all'],
    protocol: null,
    ports: null,
  };
  return [
    ...Array.from({ length: 6 }, () => draw('allow')),
    wide,
    ...Array.from({ length: 4 }, () => draw('deny')),
    draw('block'),
    { ...draw(pick(['deny', 'block'])), log_only: true },
  ];
}

export const ruleText = ({ action, from, to, protocol, ports, log_only }) =>
  `${action}${log_only ? ' (log only)' : ''} ${from} to ${to} ${protocol ?? ''} ${ports ?? ''}`;
