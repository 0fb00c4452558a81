/** The quick start: a head office and branches behind NAT are connected with Enter alone, while their provider captures. */
import { join } from 'node:path';
import type { Test } from 'tap';
import type { Lab, LabProcess } from '../../../ops/lab/lab.ts';
import { createNat } from '../../../ops/lab/nat.ts';
import { lanHostOf } from '../../../ops/lab/topology.ts';
import { blocksOf, showsBlock } from '../manual/machines.ts';
import { eventually } from '../scenes/cluster.ts';
import { FIRST_QUESTION, type Operator, SUMMARY } from './usual-way.ts';

export const OFFICES = ['hq', 'paris', 'rome', 'oslo'];
export const TRAFFIC = ['python3', '-S', join(import.meta.dirname, 'offices.py')];

export interface Gateways {
  /** At a terminal. */
  type(office: string, line: string): Operator;
  sh(office: string, script: string): Promise<string>;
  /** The prefix of a command that runs in the gateway's network, if that is not the lab host's. */
  enter?(office: string): readonly string[];
  stop(office: string): Promise<unknown>;
  start(office: string): Promise<unknown>;
}

export const started = (one: LabProcess) =>
  eventually('it starts', async () => one.output().startsWith('ready\n') && one);

/** Puts the branches behind NAT, and starts servers at every office and a capture at their provider. */
export async function watchOffices(t: Test, lab: Lab, all: readonly string[], enter?: Gateways['enter']) {
  const hostsAt = (office: string) => [office, lanHostOf(all, office)];
  const addressesOf = (host: string) =>
    lab.host(host).interfaces.flatMap(({ name, ipv4, ipv6 }) => (name === 'wan0' ? [] : [ipv4, ipv6]));
  const traffic = (host: string, ...argv: string[]) => [
    ...((all.includes(host) && enter?.(host)) || []),
    ...TRAFFIC,
    ...argv,
  ];
  const servers = new Map<string, LabProcess>();
  const serve = async (host: string) =>
    servers.set(host, await started(lab.spawn(host, traffic(host, 'serve', ...addressesOf(host)))));
  const probe = async (
    host: string,
    offices: readonly string[],
    seconds: number,
  ): Promise<Record<string, string | null>> => {
    const argv = traffic(host, 'probe', String(seconds), ...offices.flatMap(hostsAt).flatMap(addressesOf));
    return JSON.parse((await lab.exec(host, argv, { timeout: 120_000 })).stdout);
  };
  /** Each gateway and client probes those of all other offices. */
  const allReach = (offices: readonly string[], when: string) =>
    Promise.all(
      offices.flatMap((office) =>
        hostsAt(office).map(async (host) => {
          const seen = await probe(
            host,
            offices.filter((one) => one !== office),
            60,
          );
          const wanted = (name: string) =>
            name.startsWith('ping') ? 'answered' : addressesOf(host)[Number(name.includes(':'))];
          t.strictSame(
            Object.entries(seen).filter(([name, answer]) => answer !== wanted(name)),
            [],
            `${when}: ${host} reaches all, with its own address`,
          );
        }),
      ),
    );

  await createNat(lab, all).setLines(Object.fromEntries(all.slice(1).map((one) => [one, 'cgnat'])));
  await Promise.all(all.flatMap(hostsAt).map(serve));
  const lans = all.flatMap(addressesOf).map((one) => one.replace(/\.1$/, '.0/24').replace(/:1$/, ':/64'));
  const capture = await started(lab.spawn('core', [...TRAFFIC, 'capture', ...lans]));
  await probe('client', ['paris'], 0.5);
  t.match(capture.output(), /10\.91\.1\.2 10\.91\.3\.2/, 'without Arctic, the provider sees the addresses');
  return { hostsAt, addressesOf, servers, serve, probe, allReach, capture };
}

export async function connectOffices(t: Test, lab: Lab, gateways: Gateways): Promise<void> {
  const three = OFFICES.slice(0, 3);
  const { hostsAt, addressesOf, servers, serve, probe, allReach, capture } = await watchOffices(
    t,
    lab,
    OFFICES,
    gateways.enter,
  );
  const page = blocksOf('quick-start.md');
  async function setUp(office: string, line: string): Promise<string> {
    const person = gateways.type(office, line);
    t.teardown(() => person.end());
    const isShown = office === 'hq' || office === 'paris';
    const asked = office === 'hq' ? await person.sees(/arrow keys/, 90_000) : '';
    if (asked) await person.accept(FIRST_QUESTION, /^Connect offices/);
    // The lab's provider routes private addresses.
    if (asked) await person.answer(/\? DNS name or public address/);
    const summary = await person.sees(SUMMARY, 90_000);
    if (isShown) showsBlock(t, asked + summary, page.take(`${office}# arctic setup`));
    await person.accept(SUMMARY, /^Go ahead/);
    t.equal(await person.leaves(180_000), 0, `${office} is set up`, { screen: person.screen() });
    showsBlock(t, person.screen(), page.take('Ready: '));
    if (office !== 'hq') t.match(person.raw(), '10.91.1.1:8080', 'setup has tested a connection');
    return person.screen();
  }
  const commandIn = (text: string) => /arctic setup --join[\s\\]+sec_\S+/.exec(text)?.[0] ?? '';
  const invite = async () => commandIn(await gateways.sh('hq', 'arctic peers invite'));
  const first = commandIn(await setUp('hq', 'arctic setup'));
  const before = capture.output().length;
  const isPrivate = (when: string) =>
    t.equal(capture.output().slice(before), '', `${when}: the provider sees no address of an office`);
  await setUp('paris', first);
  await setUp('rome', await invite());
  showsBlock(t, await gateways.sh('hq', 'arctic sites list'), page.take('arctic sites list'));
  /** A branch hears of a new site a moment after the head office. */
  const haveHeardOf = (office: string) =>
    Promise.all(
      OFFICES.slice(1, OFFICES.indexOf(office)).map((one) =>
        eventually(`${one} has rules for ${office}`, async () =>
          (await gateways.sh(one, 'nft list ruleset')).includes(
            addressesOf(office)[0]?.replace(/1$/, '0') ?? '',
          ),
        ),
      ),
    );
  await haveHeardOf('rome');
  await allReach(three, 'three offices');
  isPrivate('all are up');

  for (const down of three) {
    const others = three.filter((one) => one !== down);
    const server = servers.get(down) as LabProcess;
    process.kill(server.pid);
    await server.ended;
    await gateways.stop(down);
    // A bypass would begin after 7 s.
    const answers = await Promise.all([
      probe(lanHostOf(OFFICES, down), others, 10),
      ...others.flatMap(hostsAt).map((host) => probe(host, [down], 10)),
    ]);
    t.strictSame(
      answers.flatMap(Object.entries).filter(([, answer]) => answer),
      [],
      `nothing passes ${down} while it is down`,
    );
    await gateways.start(down);
    await serve(down);
    await allReach(three, `${down} is back`);
    isPrivate(`${down} was down`);
  }

  await gateways.sh('oslo', `${await invite()} --unattended`);
  await haveHeardOf('oslo');
  t.strictSame(
    JSON.parse(await gateways.sh('hq', 'arctic peers list --json')).map(({ forward_rules }) => forward_rules),
    OFFICES.map(() => 'apply'),
    'every new host has apply',
  );
  await allReach(OFFICES, 'a fourth office');
  isPrivate('a fourth office');
}
