/** A cluster for compose: the real HTTP API over a real log. The other members are played. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { Compile } from 'typebox/compile';
import { parse } from 'yaml';
import { ClusterFile } from '../../../ops/schema/cluster.ts';
import { createHarness } from '../api/harness.ts';
import { createHome } from '../cli/run-cli.ts';

const schema = Compile(ClusterFile);

export async function cluster(t: Test, version = '2.0.0', ports: Parameters<typeof createHarness>[1] = {}) {
  const agent = createHarness(t, { isInPlace: true, version, ...ports });
  const home = createHome();
  t.teardown(() => home.remove());
  const { port } = await agent.listening();
  const file = join(home.directory, 'cluster.yaml');
  const run = (line: string) => home.run(line.split(' '));
  async function good(line: string) {
    const { code, stdout, stderr } = await run(line);
    if (code !== 0) throw new Error(`${line}\n${stdout}${stderr}`);
    return stdout;
  }
  writeFileSync(file, JSON.stringify(agent.license({ services: 30 })));
  await good(`bootstrap --url http://127.0.0.1:${port} --license-file ${file} --name hq`);
  const peers = ['hq', 'paris', 'rome', 'twin'].map((name, at) => {
    const data = {
      address: `127.0.0.${at + 1}:${port}`,
      api_access: at === 0 ? 'open' : 'internal',
    } as const;
    const entity = at === 0 ? agent.identity.peerId : agent.admit(name);
    agent.log.append([{ type: 'peer.updated', entity, data: { ...data, version } }], {
      actor: { kind: 'system', id: null, address: null },
      correlationId: 'test',
    });
    return { name, ...data };
  });
  /** `peers` has further settings by name. */
  function write(content: { peers?: Record<string, object>; [key: string]: unknown }) {
    writeFileSync(
      file,
      JSON.stringify({
        version: 'v1',
        ...content,
        peers: peers.map((peer) => ({ ...peer, ...content.peers?.[peer.name] })),
      }),
    );
    return file;
  }
  /** The export, in a form that is equal for equal clusters. */
  async function exported() {
    const { stdout, stderr } = await run('compose export');
    const data = parse(stdout);
    t.ok(schema.Check(data), 'the export fits the schema');
    for (const list of [data.sites, data.services]) list?.sort((a, b) => a.name.localeCompare(b.name));
    for (const { routes } of data.services)
      routes.sort((a, b) => JSON.stringify(a).localeCompare(JSON.stringify(b)));
    const settings = data.peers.map(({ address: _, ...peer }) => [peer.name, peer]);
    if (stderr === '') {
      writeFileSync(file, stdout);
      await good(`compose diff ${file} --prune --strict`);
    }
    return { ...data, peers: Object.fromEntries(settings), ...(stderr && { stderr }) };
  }
  async function apply(content: Parameters<typeof write>[0], flags = ' --prune') {
    const plan = await good(`compose apply ${write(content)} --yes${flags}`);
    await good(`compose diff ${file}${flags}`);
    return plan;
  }
  const names = () =>
    agent.views.services
      .list()
      .map(({ name }) => name)
      .sort();
  return { agent, run, good, write, exported, apply, names };
}
