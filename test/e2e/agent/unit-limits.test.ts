/** Agents under the limits of their systemd unit do all that agents do. */

import { readFileSync } from 'node:fs';
import t from 'tap';
import { arcticCommand } from '../../../ops/lab/agent.ts';
import { LAB_USER, unitLimits } from '../../../ops/lab/unit-limits.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster } from '../scenes/cluster.ts';
import { manyRoutes, writeThreadOf } from '../scenes/large-write.ts';
import { serve } from '../scenes/watched-line.ts';

/** What a forbidden system call or path answers. */
const FORBIDDEN = /\b(EPERM|EACCES|EROFS|EAFNOSUPPORT|ENOSYS)\b|not permitted|read-only file system/i;

t.test(
  'the unit forbids nothing that interfaces, engines and tunnels need',
  { timeout: 120_000 },
  async (t) => {
    const { lab, member } = await createCluster({
      programOf: async () => [...(await unitLimits()), ...arcticCommand()],
    });
    t.teardown(() => lab.destroy());
    const [entry, exit] = [member(0), member(1)];
    t.match(
      readFileSync(`/proc/${entry.agent.process.pid}/status`, 'utf8'),
      `Uid:${`\t${LAB_USER}`.repeat(4)}`,
    );
    const { gives } = await serve(lab);
    const { ipv4, ipv6 } = lab.host('server').address;
    const exitLan = lab.host('exit').interfaces.find(({ name }) => name === 'lan0');

    const call = callerOf(entry);
    const create = async (name: string, cidr: string, more: object): Promise<string> => {
      const text = await call('POST', '/v1/services', {
        name,
        target_peer_id: exit.identity.peer_id,
        ...more,
      });
      const { id } = JSON.parse(text);
      await call('POST', `/v1/services/${id}/routes`, { routes: [{ priority: 100, dest_cidr: cidr }] });
      return id;
    };
    const services = [
      await create('plain', `${ipv4}/32`, {
        transport_type: 'tcp',
        requires_interface: true,
        desired_ipv4_cidr: '10.91.2.77/24',
      }),
      await create('datagrams', `${ipv6}/128`, { transport_type: 'kcp' }),
    ];
    await applied([entry, exit]);
    await t.resolves(gives(`${exitLan?.ipv4}`, 'tcp'), 'the server sees the exit');
    await t.resolves(gives(`${exitLan?.ipv6}`, 'tcp', ipv6), 'and over KCP');
    await t.resolves(gives(`${exitLan?.ipv4}`, 'udp'), 'a datagram passes the tunnel');
    // The address of an interface is claimed by the pass after the one that made it.
    await t.resolves(applied([entry, exit]));
    // An agent whose write thread cannot start writes without it, and reports nothing.
    await Promise.all([
      writeThreadOf(entry.agent),
      call('POST', `/v1/services/${services[0]}/routes`, { routes: manyRoutes(200, 1) }),
    ]);
    for (const { agent } of [entry, exit]) {
      const said = agent.process.output().split('\n');
      t.strictSame(
        said.filter((line) => FORBIDDEN.test(line)),
        [],
        `nothing was refused on ${agent.host.name}`,
      );
    }
  },
);
