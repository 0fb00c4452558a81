/** The changes, partitions, stops and kills from which a seed makes its schedule. */
import { eventually } from '../scenes/cluster.ts';
import type { Fate, Host, Service, Site } from './site.ts';

/** An answer may differ from the witness this close to a change of the witness's notes: the entry reviews its exits once a second. */
export const MARGIN_MS = 1_500;
/** Each state lasts long enough to have moments outside the margins. */
const STEADY_MS = 2 * MARGIN_MS + 500;

/** A stretch of time in which the test disturbed a host. */
export interface Disturbance {
  readonly kind: 'entry stopped' | 'entry killed' | 'exit lost';
  readonly from: number;
  readonly until: number;
}

export interface Scene extends Site {
  pick<T>(list: readonly T[]): T;
  readonly disturbances: Disturbance[];
}

const whenWell = ({ route }: Service): Fate => (route === undefined ? 'direct' : 'carried');
const whenDown = ({ route, on_failure }: Service): Fate =>
  route !== undefined && on_failure === 'reject' ? 'refused' : 'direct';

export const recovers = (scene: Site, ms = STEADY_MS) => scene.settles(whenWell, ms);

const cutOff = ({ lab, filter }: Scene, host: Host) => {
  const { ipv4 } = lab.host(host).address;
  return filter(`ip saddr ${ipv4} drop`, `ip daddr ${ipv4} drop`);
};

async function togglePolicy({ call }: Scene, host: Host, service: Service): Promise<void> {
  service.on_failure = service.on_failure === 'direct' ? 'reject' : 'direct';
  await call(host, 'PUT', `/v1/services/${service.id}`, { on_failure: service.on_failure });
}

async function outage(
  scene: Scene,
  kind: Disturbance['kind'],
  begin: () => unknown,
  end: () => unknown,
  meanwhile?: () => Promise<void>,
): Promise<void> {
  // The entry commits the guard a moment after the capture, so carried traffic does not prove that the guard is there.
  await eventually(
    'the entry has applied its rules',
    async () =>
      (await scene.call('sydney', 'GET', '/v1/services')).services.every(
        ({ status }: { status: { firewall: { state: string } } }) => status.firewall.state === 'applied',
      ),
    60_000,
  );
  const from = Date.now();
  await begin();
  await scene.settles(whenDown, STEADY_MS);
  if (meanwhile !== undefined) {
    await meanwhile();
    await scene.settles(whenDown, STEADY_MS);
  }
  await end();
  scene.disturbances.push({ kind, from, until: Date.now() });
}

async function kill({ agents }: Scene, host: Host): Promise<void> {
  agents[host].kill();
  await agents[host].stop();
}

export const STEPS = {
  'stop the entry': (scene) =>
    outage(scene, 'entry stopped', scene.agents.sydney.stop, () => scene.start('sydney')),
  'kill the entry': (scene) =>
    outage(
      scene,
      'entry killed',
      () => kill(scene, 'sydney'),
      () => scene.start('sydney'),
    ),
  'stop the exit': (scene) =>
    outage(scene, 'exit lost', scene.agents.london.stop, () => scene.start('london')),
  'kill the exit, and change on_failure meanwhile': (scene) =>
    outage(
      scene,
      'exit lost',
      () => kill(scene, 'london'),
      () => scene.start('london'),
      () => togglePolicy(scene, scene.pick(['sydney', 'paris']), scene.pick(scene.services)),
    ),
  'cut the exit off': (scene) =>
    outage(
      scene,
      'exit lost',
      () => cutOff(scene, 'london'),
      () => scene.filter(),
    ),
  async 'delete a route behind a partition'(scene) {
    const service = scene.pick(scene.services);
    await scene.call('paris', 'POST', '/v1/cluster/sync', {});
    await cutOff(scene, 'paris');
    await scene.call('paris', 'DELETE', `/v1/services/${service.id}/routes/${service.route}`);
    await recovers(scene);
    await scene.filter();
    service.route = undefined;
    await recovers(scene);
    await scene.addRoute(scene.pick(['sydney', 'paris']), service);
  },
  async 'change on_failure while the entry is stopped'(scene) {
    const service = scene.pick(scene.services);
    const changed = { ...service };
    const begin = async () => {
      await scene.agents.sydney.stop();
      await togglePolicy(scene, scene.pick(['london', 'paris']), changed);
    };
    await outage(scene, 'entry stopped', begin, () => scene.start('sydney'));
    service.on_failure = changed.on_failure;
  },
} satisfies Record<string, (scene: Scene) => Promise<void>>;

export type Step = keyof typeof STEPS;
