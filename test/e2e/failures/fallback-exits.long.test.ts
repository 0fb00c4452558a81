/** A service with two exits. The second reaches the server through the first one's host, which keeps forwarding. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { TUNNEL_LINKS } from '../scenes/closed-ports.ts';
import { createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { serve } from '../scenes/watched-line.ts';

const [FIRST, SECOND] = ['10.91.3.1', '10.91.22.1'];
const HOLD = `
import socket
s = socket.create_connection(('10.91.3.2', 7001))
while s.recv(100): print(end='.', flush=True)`;

for (const transport of ['tcp', 'kcp'])
  t.test(`over ${transport}, traffic takes the second exit and returns`, { timeout: 400_000 }, async (t) => {
    const cluster = await createCluster({ agents: ['entry', 'exit', 'spare'] });
    const { lab, member } = cluster;
    t.teardown(() => lab.destroy());
    const run = operator(cluster, 0);
    const prints = async (line: string) => {
      const { stdout, stderr } = await run(...line.split(' '));
      return (stdout + stderr).replace(/\s+/g, ' ');
    };
    const { ask, gives } = await serve(lab);
    const leavesBy = async (address: string, when: string) => {
      const began = Date.now();
      await Promise.all(
        (['tcp', 'udp'] as const).map(async (protocol) => {
          t.ok(await gives(address, protocol), `${when}: ${protocol}`);
          t.comment(`${when}: ${protocol} after ${Date.now() - began} ms`);
        }),
      );
    };
    const block = (match: string) =>
      lab.exec('exit', [
        'nft',
        `table inet block { chain in { type filter hook input priority 0; ${match} drop; }; }`,
      ]);

    const create = `services create --name web --target-peer exit --on-failure reject --transport ${transport} --fallback-peers`;
    t.match(await prints(`${create} exit`), 'a fallback exit must be another peer');
    t.match(await prints(`${create} spare`), /Fallbacks: spare/);
    await prints('routes add --service web --priority 1 --dest-cidr 10.91.3.0/24');
    await leavesBy(FIRST, 'at first');

    member(1).agent.kill();
    await leavesBy(SECOND, 'agent killed');
    t.match(await prints('services get web'), /Exit: spare \(fallback\); exit failed at .*cannot be reached/);
    // The list shows the connections that failed before the switch for another 10 s.
    await eventually('the list', async () => /web .* fallback/.test(await prints('services list')), 60_000);
    t.match(await prints('doctor'), 'service web uses its fallback exit spare');
    t.match(await prints('which 10.91.3.2'), /to exit or spare.*to a fallback exit.*service web to spare/);
    t.match(await prints('drift'), /no difference/i);
    const held = lab.spawn('client', ['python3', '-c', HOLD]);
    await eventually('a connection is open', async () => held.output().length > 0);
    await lab.startAgent('exit');
    await leavesBy(FIRST, 'agent back');
    const received = held.output().length;
    await eventually('it carries on', async () => held.output().length > received + 20);
    t.ok(held.running, 'a connection over the second exit survives the return');

    await block(`${TUNNEL_LINKS} drop; udp sport 51840 drop; udp dport 51840`);
    await gives(SECOND, 'udp');
    t.equal(await ask('tcp'), FIRST, 'a blocked tunnel moves alone');
    t.match(
      await prints('services get web'),
      /Exit: exit \(the target\) Tunnel Exit: spare .*UDP port 51840/,
    );
    await block('iifname wan0');
    await leavesBy(SECOND, 'host silent');
    await lab.exec('exit', ['nft', 'delete table inet block']);

    const file = join(lab.directory, 'cluster.yaml');
    writeFileSync(file, (await run('compose', 'export')).stdout);
    t.notMatch((await run('services', 'update', 'web', '--fallback-peers', '')).stdout, /Fallbacks/);
    await leavesBy(FIRST, 'fallback removed');
    t.match(await prints(`compose apply ${file} --yes --ignore-unreachable`), /fallback_peers.*spare/);
    await prints('peers delete exit --yes');
    await leavesBy(SECOND, 'target removed');
  });
