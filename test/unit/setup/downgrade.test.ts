/** The check before a downgrade reads the host's log without an agent. */
import { rmSync } from 'node:fs';
import t from 'tap';
import { requireFitVersion } from '../../../cli/setup/downgrade.ts';
import { samplesFor } from '../../../fixtures/histories/samples.ts';
import { AT_HQ } from '../commands/sites.ts';
import { openLocalPeer } from '../local-peer.ts';

const samples = samplesFor({ 1: '', 2: '' });

for (const end of ['source_peer_id', 'target_peer_id'])
  t.test(`a route that names a site keeps the version of the ${end}`, async (t) => {
    const { directory, log, identity, projections } = openLocalPeer('arctic-downgrade-');
    t.teardown(() => {
      projections.stop();
      log.close();
      rmSync(directory, { recursive: true });
    });
    const [service, route] = ['service.created', 'route.site_added'].map((type) =>
      samples.find((one) => one.type === type),
    );
    const append = ({ type, entity, data }) =>
      log.append([{ type, entity, data }], { actor: AT_HQ.actor, correlationId: `cor_${AT_HQ.ids.ulid()}` });
    const moveTo = (peer: string) => append({ ...service, type: 'service.updated', data: { [end]: peer } });
    const check = (version: string, env = {}) => requireFitVersion(version, env, directory);

    for (const event of [service, route]) append(event);
    await t.resolves(check('1.9.0'), 'the routes of other hosts are no obstacle');
    moveTo(identity.peerId);
    for (const version of ['1.9.0', '1.5.0'])
      await t.rejects(check(version), /routes that name sites, and this host carries golden\/4/);
    await t.resolves(check('1.10.0'));
    await t.resolves(check('1.9.0', { ARCTIC_FORCE_DOWNGRADE: '1' }));
    append({ ...route, type: 'route.deleted', data: { service_id: service.entity } });
    await t.resolves(check('1.9.0'), 'nor is a deleted route');

    append(samples.find(({ type }) => type === 'access.rule_added'));
    await t.rejects(check('1.10.0'), /this host enforces access rule 1\./);
    await t.resolves(check('1.11.0'));
    append({ ...service, type: 'service.deleted', data: {} });
    await t.resolves(check('1.10.0'), 'a host without a service enforces no rule');
  });
