/** Flows with fixed ports between the LANs of a, b, hq and dr. Each end's own record shows its senders and its pauses. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { eventually } from '../scenes/cluster.ts';
import type { createSites } from './site.ts';

/** The manual's promise, in seconds. TCP doubles its own timeout while it waits, so it has none. */
const MAX_PAUSE = 3;
/** A reply follows its request's tunnel for 2 s. */
const SILENT_MS = 2_500;

/** Protocol, and the roles of the first and the second site. A listener asks once, and then only receives. */
const KINDS = {
  call: ['udp', 'caller', 'callee'],
  trunk: ['udp', 'trunk', 'trunk'],
  stream: ['udp', 'listener', 'callee'],
  ping: ['ping', 'caller'],
  download: ['tcp', 'listener', 'callee'],
};
const FLOWS = [
  ...Object.keys(KINDS).map((kind) => [kind, 'a', 'b', 'ipv4']),
  ...['call', 'stream'].map((kind) => [kind, 'b', 'a', 'ipv6']),
  ...['trunk', 'stream'].map((kind) => [kind, 'a', 'dr', 'ipv4']),
  ['trunk', 'b', 'dr', 'ipv6'],
  ['stream', 'dr', 'b', 'ipv4'],
].map(([kind, from, to, family], at) => ({ kind, from, to, family, port: 6_000 + at }));

/** Access rules that let only the first site open its flow. */
export const ONE_WAY_RULES = FLOWS.filter(({ kind }) => kind !== 'trunk' && kind !== 'ping').map(
  ({ from, to, port }) => ({ action: 'deny', from: [to], to: [from], ports: String(port) }),
);

const now = () => Number(process.hrtime.bigint()) / 1e9;

/** Leaves out the flows of a site that the lab lacks. */
export async function startPhones(t: Test, { lab, lanOf, names }: Awaited<ReturnType<typeof createSites>>) {
  const flows = FLOWS.filter(({ from, to }) => names.includes(from) && names.includes(to));
  const ends = flows.flatMap(({ kind, from, to, family, port }) => {
    const [protocol, ...roles] = KINDS[kind];
    return roles.map((role, at) => ({
      name: `${kind}:${from}-${to}:${role}@${[from, to][at]}`,
      site: [from, to][at],
      far: lab.host(lanOf([to, from][at]).host).address[family],
      hears: at === 0 || roles[0] !== 'listener',
      ...{ protocol, role, port },
    }));
  });
  const hosts = [...Map.groupBy(ends, ({ site }) => site)].map(([site, own]) => {
    const plan = own.map(({ protocol, name, role, far, port }) => [protocol, name, role, far, port]);
    const script = join(import.meta.dirname, 'phones.py');
    return lab.spawn(lanOf(site).host, ['python3', '-S', script, JSON.stringify(plan)]);
  });
  const hearing = ends.filter(({ hears }) => hears);
  const record = () => {
    const lines = hosts.flatMap((host) => host.output().split('\n').slice(0, -1));
    return Map.groupBy(
      lines.map((line) => line.split(' ')),
      ([name]) => name,
    );
  };
  /** Waits until every end hears again. The result has the ends that do not. */
  async function silentAfter(time: number): Promise<readonly string[]> {
    let silent = [];
    const allHear = async () => {
      const heard = record();
      silent = hearing.filter(({ name }) => !(Number(heard.get(name)?.at(-1)[1]) > time));
      return silent.length === 0;
    };
    await eventually('every end hears', allHear, 20_000).catch(() => {});
    return silent.map(({ name }) => name);
  }
  t.strictSame(await silentAfter(now()), [], 'the flows begin');
  await sleep(SILENT_MS);
  let since = now();

  return {
    /** Judges the time since the last check. */
    async goOn(when: string): Promise<void> {
      const silent = await silentAfter(now() + 0.5);
      const [heard, from] = [record(), since];
      since = now();
      const pauses = hearing.flatMap(({ name, protocol }) => {
        const times = (heard.get(name) ?? []).map(([, time]) => Number(time));
        const gaps = times.map((time, at) => (time > from ? time - times[at - 1] : 0));
        return protocol === 'tcp' ? [] : { name, pause: Math.max(...gaps) };
      });
      const strangers = hearing.flatMap(({ name, far, port }) =>
        [...new Set(heard.get(name)?.map(([, , ...sender]) => sender.join(' ')))]
          .filter((sender) => sender !== `${far} ${port}`)
          .map((sender) => `${name} hears ${sender}`),
      );
      t.strictSame(
        { silent, strangers, paused: pauses.filter(({ pause }) => pause > MAX_PAUSE) },
        { silent: [], strangers: [], paused: [] },
        `the flows go on ${when}, after ${Math.max(...pauses.map(({ pause }) => pause)).toFixed(1)} s at most`,
      );
    },
    stop: () => Promise.all(hosts.map((host) => host.stop())),
  };
}
