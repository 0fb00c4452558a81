/** A dry run at a service's entry. A branch passes it on to the head office. */
import type { DryRun } from '../../../cli/answers.ts';
import { dryRunPath } from '../../../events/dry-run.ts';
import { serviceNamed } from './plan.ts';
import { pathOf, retried, stored, type World } from './world.ts';

export async function previewDeletion(world: World, name: string): Promise<void> {
  const { entry } = serviceNamed(name);
  const [route] = (await stored(world, name)).routes;
  const { effect } = await retried(`${entry} makes a dry run for ${name}`, () =>
    world.call<DryRun>(entry, 'DELETE', dryRunPath(`${pathOf(world, name)}/routes/${route?.id}`)),
  );
  const isNamed = effect.changes.some(
    (one) =>
      one.kind === 'unencrypted' && one.dest_cidr === route?.dest_cidr && one.entry.id === world.peers[entry],
  );
  if (!isNamed)
    world.complain(`a dry run for ${name} misses the unencrypted traffic: ${JSON.stringify(effect)}`);
  if ((await stored(world, name)).routes[0]?.id !== route?.id)
    world.complain(`a dry run has changed ${name}`);
}
