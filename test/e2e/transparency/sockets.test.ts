/** The programs of programs.py observe the same through Arctic as directly, except for the rows of ops/docs/transparency.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ROOT } from '../../../ops/lab/lab.ts';
import { namespacePath, writeSysctls } from '../../../ops/lab/namespaces.ts';
import { createSite } from './site.ts';

const FIREWALL = `table inet server {
  chain input {
    type filter hook input priority 0
    tcp dport 9001 drop
    tcp dport 9002 reject with tcp reset
    tcp dport 9003 reject with icmpx port-unreachable
    tcp dport 9004 reject with icmpx host-unreachable
    tcp dport 9005 reject with icmpx no-route
    tcp dport 9006 reject with icmpx admin-prohibited
  }
}`;
const CLIENTS = process.env['ARCTIC_LONG'] === '1' ? ['client', 'entry'] : ['client'];

const page = readFileSync(join(ROOT, 'ops/docs/transparency.md'), 'utf8');
/** The names in the last column of the page's table. */
const documented = [...page.matchAll(/\| ((?:`[a-z-]+`(?:, )?)+) \|$/gm)].flatMap(
  ([, cell = '']) => cell.match(/[a-z-]+/g) ?? [],
);

t.test('socket programs, directly and through Arctic', async (t) => {
  const { lab, server, capture } = await createSite(t);
  await lab.exec('server', ['nft', '-f', '-'], { input: FIREWALL });
  for (const { namespace } of lab.hosts) {
    await writeSysctls(namespace, { 'net.ipv4.icmp_ratelimit': '0', 'net.ipv6.icmp.ratelimit': '0' });
  }
  let runs = 0;
  async function observe(): Promise<Map<string, Record<string, string[]>>> {
    const seen = new Map();
    for (const client of CLIENTS) {
      const spaces = [client, 'server'].map((name) => namespacePath(lab.host(name).namespace));
      await Promise.all(
        [server.ipv4, server.ipv6].map(async (address) => {
          const argv = [
            'python3',
            '-B',
            join(import.meta.dirname, 'observe.py'),
            String(runs++),
            ...spaces,
            address,
          ];
          seen.set(
            `${client} to ${address}`,
            JSON.parse((await lab.exec(client, argv, { timeout: 180_000 })).stdout),
          );
        }),
      );
    }
    return seen;
  }

  const direct = await observe();
  await capture();
  const carried = await observe();
  for (const [path, programs] of direct) {
    t.same(
      documented.filter((name) => !(name in programs)),
      [],
      'the page names only programs that exist',
    );
    for (const [name, expected] of Object.entries(programs)) {
      const seen = carried.get(path)?.[name];
      t.notMatch(`${expected} / ${seen}`, /failed: /, `${path}: ${name} runs to its end`);
      if (documented.includes(name)) t.notSame(seen, expected, `${path}: ${name} differs, as documented`);
      else t.same(seen, expected, `${path}: ${name}`);
    }
  }
});
