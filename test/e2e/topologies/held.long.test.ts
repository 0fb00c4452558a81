/** Held connections with TLS, changing lines, short NAT timeouts, one private address, and the releases. */
import t from 'tap';
import { answerer, answers, forward, losses, reaches, type Sites, seen } from './held-scene.ts';
import { createSites, within } from './site.ts';

t.setTimeout(1_800_000);
const env = { HEARTBEAT_SECONDS: '1' };
const STAR = { hub: 'public', east: 'cgnat', west: 'cgnat' } as const;

/** Counts the packets through the router that meet an nftables match. */
async function watch({ lab }: Sites, match: string): Promise<() => Promise<number>> {
  const chain = `chain seen { type filter hook forward priority -10; ${match} counter; }`;
  await lab.exec('core', [
    'nft',
    `add table inet watch; delete table inet watch; table inet watch { ${chain}; }`,
  ]);
  return async () =>
    Number(/packets (\d+)/.exec((await lab.exec('core', ['nft', 'list table inet watch'])).stdout)?.[1]);
}

/** A TCP segment with timestamps whose data begin with these letters. */
const beginning = (text: string) =>
  `meta l4proto tcp @th,256,${8 * text.length} 0x${Buffer.from(text).toString('hex')}`;

t.test('a star', async (t) => {
  const sites = await createSites(t, STAR, { env });
  const { lab, idOf, call, arctic } = sites;
  await reaches(sites, 'east', 'west', 'member');

  await t.test('an event stream passes through the hub, and outlasts the timeout of the NAT', async (t) => {
    await sites.nat.setTimeouts(6, 6);
    const { agent, token } = sites.memberOf('east');
    const words = [
      '-sN',
      '--max-time',
      '20',
      '-H',
      `authorization: Bearer ${token}`,
      '-H',
      `x-arctic-peer: ${idOf('west')}`,
    ];
    const stream = lab.exec(
      'east',
      ['curl', ...words, '-H', 'accept: text/event-stream', `${agent.url}/v1/events`],
      { check: false, timeout: 60_000 },
    );
    const parks = await watch(sites, beginning('CONNECT '));
    const keepAlives = async () => (await lab.exec('hub', ['ss', '-Htni', 'sport', '=', ':8080'])).stdout;
    await within('a connection has been silent for longer than the NAT allows', async () =>
      [...(await keepAlives()).matchAll(/lastrcv:(\d+)/g)].some(([, ms]) => Number(ms) > 12_000),
    );
    await call('west', 'PUT', `/v1/peers/${idOf('west')}`, { api_access: 'open', name: 'west-2' });
    t.match((await stream).stdout, /west-2/);
    await call('west', 'PUT', `/v1/peers/${idOf('west')}`, { name: 'west' });
    t.ok((await parks()) <= 12, 'spares are not replaced again and again');
    await sites.nat.setTimeouts(30, 60);
  });

  await t.test('a line test runs towards a site and from it', async (t) => {
    for (const [from, to] of [
      ['hub', 'west'],
      ['west', 'hub'],
    ] as const) {
      const path = await sites.addService(from, to);
      await sites.carries(from, to, 'tcp');
      const { stdout, stderr } = await arctic(
        'east',
        'services',
        'test',
        `${from}-to-${to}`,
        '--seconds',
        '3',
        '--megabytes',
        '4',
        '--json',
      );
      t.not(JSON.parse(stdout || '{"verdict":"unknown"}').verdict, 'unknown', `${from} to ${to} ${stderr}`);
      await call(from, 'DELETE', path);
    }
  });

  await t.test('a site returns to an open line, and falls back again', async (t) => {
    await sites.nat.setLines({ west: 'public' });
    await reaches(sites, 'hub', 'west', 'direct');
    await reaches(sites, 'east', 'west', 'direct');
    await reaches(sites, 'west', 'east', 'held');
    await sites.nat.setLines({ west: 'cgnat' });
    await reaches(sites, 'hub', 'west', 'held');
    await reaches(sites, 'east', 'west', 'member');
    await t.resolves(answers(sites, 'east', 'west'));
  });

  await t.test('a site that stops is unreachable, and its address gets no token', async (t) => {
    const before = await losses(sites, 'east', 'west');
    const west = await lab.restartAgent('west', async () => {
      await within(
        'east misses west',
        async () => (await seen(sites, 'east', 'west')).state === 'unreachable',
      );
      // Another host with the same private address, as every site has one.
      const address = lab.host('west').address.ipv4;
      await lab.exec('east', ['ip', 'address', 'add', `${address}/32`, 'dev', 'lo']);
      // East may ask the hub first.
      const { status, text } = await within('east tries the address', async () => {
        const answer = await forward(sites, 'east', 'west', 'GET', '/v1/services');
        return !answer.text.includes('through another member') && answer;
      });
      t.equal(status, 503);
      t.match(text, /could not be reached .*: its (address leads to another agent|answers do not verify)/);
    });
    Object.assign(sites.memberOf('west'), { agent: west });
    await reaches(sites, 'east', 'west', 'member');
    t.equal(await answerer(sites, 'east', 'west'), idOf('west'), 'although east has its address');
    t.equal(await losses(sites, 'east', 'west'), before + 1);
  });

  await t.test('TLS runs from end to end', async (t) => {
    const plain = await watch(sites, beginning('GET /v1/serv'));
    t.match(await forward(sites, 'east', 'west', 'GET', '/v1/services'), { status: 200, text: /services/ });
    t.equal(await plain(), 0);
    const url = `http://${lab.host('hub').address.ipv4}:8080/v1/services`;
    await lab.exec('east', ['curl', '-s', url]);
    t.ok((await plain()) > 0, 'the router does read a plain request');
  });
});

t.test('a hub passes questions on to a member that it dials', async (t) => {
  const sites = await createSites(t, { hub: 'public', east: 'public', west: 'public' }, { env });
  const [east, west] = ['east', 'west'].map((site) => sites.lab.host(site).address.ipv4);
  await reaches(sites, 'east', 'west', 'direct');
  const rule = `ip saddr { ${east}, ${west} } ip daddr { ${east}, ${west} } drop`;
  await sites.lab.exec('core', [
    'nft',
    `table inet apart { chain across { type filter hook forward priority 0; ${rule}; }; }`,
  ]);
  await reaches(sites, 'east', 'west', 'member');
  await answers(sites, 'east', 'west');
  await sites.call('west', 'PUT', `/v1/peers/${sites.idOf('west')}`, { api_access: 'internal' });
  t.equal(
    (await forward(sites, 'east', 'west', 'GET', '/v1/services')).status,
    403,
    'an internal peer stays closed',
  );
  t.equal(await losses(sites, 'east', 'west'), 0);
});
