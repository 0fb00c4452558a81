/** A hub's fault concerns the services that passed it at the time, also those that exist at neither end of the range. */
import t from 'tap';
import { atDesk } from './desk.ts';

const SERVERS = '10.91.3.0/24';

t.test('the history has the faults at a hub of services that were created and deleted in its range', (t) =>
  atDesk(t, 'full', async ({ addService, acts, call, settle, sleep, json, time }) => {
    const create = (...given: Parameters<typeof addService>) => addService(...given).finally(settle);
    const remove = (path: string) => call('hq', 'DELETE', path).finally(settle);
    const cut = () => acts.part('hq', 'rome').finally(() => sleep(15_000));
    /** The services of london that have a fault at the hub, by the answers of the hub and of the entry. */
    async function affected(since: string) {
      const line = `history --since ${since} --until ${time()}`;
      return [await json('hq', line), await json('london', line)].map(({ entries }) =>
        entries
          .filter(({ cause }) => cause === 'exit_down' || cause === 'peer-unreachable')
          .flatMap(({ services }) => services.map(({ name }) => name))
          .filter((name) => name !== 'onward'),
      );
    }

    const onward = await create('onward', 'hq', 'rome', SERVERS);
    let since = time();
    await settle();
    const heal = await cut();
    await remove(await create('brief', 'london', 'hq', SERVERS));
    await heal();
    await sleep(15_000);
    t.strictSame(await affected(since), [['brief'], ['brief']], "within the hub's fault");

    await remove(onward);
    await create('lasting', 'london', 'hq', SERVERS);
    since = time();
    await settle();
    const brief = await create('onward', 'hq', 'rome', SERVERS);
    await cut();
    await remove(brief);
    t.strictSame(await affected(since), [['lasting'], ['lasting']], "the hub's own service");
  }),
);
