/** One service from the entry to the exit of a lab, with sockets on each of its hosts. */

import type { Socket } from 'node:net';
import { type Lab, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { namespacePath } from '../../../ops/lab/namespaces.ts';
import { dial, outcome, serve } from '../../kernel/tcp-ends.ts';
import { applied } from './barrier.ts';
import { callerOf, type Member } from './cluster.ts';

export function siteOf(lab: Lab, entry: Member, exit: Member) {
  const path = (host: string): string => namespacePath(lab.host(host).namespace);
  const call = callerOf(entry);
  return {
    path,
    sh: async (host: string, script: string) => (await lab.exec(host, ['sh', '-ec', script])).stdout,
    ask: (address: string, port: number, host = 'client', patience?: number) =>
      outcome(dial(path(host), address, port), patience),
    /** For both families; by default it tells the client's address as it sees it. The result stops it. */
    async serve(
      host: string,
      port: number,
      handle = (socket: Socket): unknown => socket.end(`${socket.remoteAddress}`),
    ) {
      const servers = await Promise.all(['0.0.0.0', '::'].map((any) => serve(path(host), any, port, handle)));
      return () => servers.map((server) => server.close());
    },
    /** Answers the service's API path once both agents have applied it. */
    async route(cidrs: readonly string[] = Object.values(SERVER_NETWORK)): Promise<string> {
      const { id } = JSON.parse(
        await call('POST', '/v1/services', {
          name: 'site',
          target_peer_id: exit.identity.peer_id,
          on_failure: 'direct',
        }),
      );
      const service = `/v1/services/${id}`;
      await call('POST', `${service}/routes`, {
        routes: cidrs.map((dest_cidr) => ({ priority: 100, dest_cidr })),
      });
      await applied([entry, exit]);
      return service;
    },
  };
}
