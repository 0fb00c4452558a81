/**
 * The agent starts on the files that the hub of each release has left, and answers as that release did. No release is built.
 * record-data.ts made `fixtures/releases`; a release has run those of its steps that it knew.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { arcticCommand, operatorEnvironment } from '../../../ops/lab/agent.ts';
import { createLab, ROOT } from '../../../ops/lab/lab.ts';
import { LAST_RELEASE, RELEASES } from '../../../ops/lab/release.ts';
import { callerOf, obtainToken } from '../scenes/cluster.ts';

/** These fields depend on the date, on the running agent or on its peers. */
const LIVE = new Set(
  `state reason text status verdict carried_by tunnel unreachable last_seen_at last_used_at agent_version certificate dialed_at
  heard_by key_exchange reached_by is_reachable since until measured_ms line_measured_ms line_sent_bytes line_received_bytes`.split(
    /\s+/,
  ),
);

/** The first backup, and the first with a certificate. The others differ only in the log, on which `hq` has started. */
const BACKUP_FORMS = ['1.4.0', '1.8.0', LAST_RELEASE];

/** The stored part of an answer. Fields that the recorded answer lacks are left out too. */
function stored(answer, recorded = answer) {
  if (Array.isArray(answer)) return answer.map((one, index) => stored(one, recorded?.[index] ?? one));
  if (answer === null || typeof answer !== 'object') return answer;
  const names = Object.keys(recorded ?? answer).filter((name) => !LIVE.has(name));
  const fieldOf = (name: string) => (name === 'data' ? answer.data : stored(answer[name], recorded?.[name]));
  return Object.fromEntries(names.map((name) => [name, fieldOf(name)]));
}

for (const release of RELEASES)
  t.test(release, { timeout: 300_000 }, async (t) => {
    const lab = await createLab({ sites: true, agents: ['hq', 'restored'] });
    t.teardown(() => lab.destroy());
    const { directory } = lab.host('hq');
    execFileSync('tar', ['-xzf', join(ROOT, `fixtures/releases/${release}.tar.gz`), '-C', directory]);
    const { client_id, client_secret, answers } = JSON.parse(
      readFileSync(join(directory, 'recorded.json'), 'utf8'),
    );
    const certificate =
      existsSync(join(directory, 'config/api.crt')) && readFileSync(join(directory, 'config/api.crt'));
    const arctic = (host: string, line: string) => {
      const env = {
        ...operatorEnvironment(lab.host(host)),
        DATA_DIR: join(lab.host(host).directory, 'data'),
        CONFIG_DIR: join(lab.host(host).directory, 'config'),
      };
      return lab.exec(host, [...arcticCommand(), ...line.split(' ')], { env, check: false });
    };
    async function start(host: string, paths: string[]) {
      const agent = await lab.startAgent(host, { tls: true });
      const call = callerOf({ agent, token: await obtainToken(agent, client_id, client_secret) });
      for (const path of paths) {
        const answer = JSON.parse(await call('GET', path));
        // The log has grown since.
        if (answer.events) answer.events.length = answers[path].events.length;
        t.strictSame(stored(answer, answers[path]), stored(answers[path]), `${host} ${path}`);
      }
      if (certificate)
        t.same(readFileSync(join(agent.configDir, 'api.crt')), certificate, `${host} keeps its certificate`);
      return agent;
    }

    if (RELEASES.indexOf(release) >= RELEASES.indexOf('1.6.0'))
      t.match(await arctic('hq', 'agent --load-guard'), { stdout: 'loaded table inet arctic_guard' });
    const agent = await start('hq', Object.keys(answers));
    // The command has only the release's CLI configuration.
    t.match(await arctic('hq', `compose diff ${directory}/cluster.yaml --prune`), { code: 0 });
    if (answers['/v1/sites']) {
      // The branches are down, so the bundle has the copies that the release has stored.
      t.match(await arctic('hq', `audit export --all --file ${directory}/audit.tar.gz`), { code: 4 });
      t.match(execFileSync('tar', ['-tzf', `${directory}/audit.tar.gz`]).toString(), 'copies/paris.jsonl');
      t.match(await arctic('hq', `audit verify ${directory}/audit.tar.gz`), { code: 0 });
    }
    await agent.stop();

    // This verifies the whole log.
    t.match(await arctic('restored', `restore ${directory}/backup.tar.gz --yes`), { code: 0 });
    if (!BACKUP_FORMS.includes(release)) return;
    // A backup has no measurements.
    await start(
      'restored',
      Object.keys(answers).filter((path) => !path.startsWith('/v1/usage')),
    );
  });
