import t from 'tap';
import { withSitesOf } from '../../../projections/verdict/onward-sites.ts';
import { transitsOf } from '../../../projections/verdict/transit.ts';
import { inSlices } from '../../../src/scheduling/slices.ts';
import { createOffices } from '../commands/offices.ts';

for (const hubNetworks of [['10.0.0.0/24'], ['10.0.0.0/8'], []])
  t.test(
    `fewer sites give the same transits, with a hub in ${hubNetworks.join() || 'no network'}`,
    async (t) => {
      const { hq, views, admit, invite, join, update } = createOffices(t);
      const into = async (state, id) => {
        const all = await inSlices(
          transitsOf(state, { services: views.services.list(), local: { id: hq, networks: [] } }),
        );
        return { size: all.length, own: all.filter(({ onward_service_id }) => onward_service_id === id) };
      };
      const covers = ['b1', 'b2', 'b3', 'b4', 'b5', 'b6'];
      for (const [at, name] of covers.entries()) join(admit(name, invite()), `10.${at + 1}.0.0/24`);
      update('hq', { networks: hubNetworks }, { covers });
      for (const { id, name } of views.services
        .list()
        .filter(({ source_peer_id }) => source_peer_id === hq)) {
        const [whole, part] = [await into(views, id), await into(withSitesOf(views, new Set([id])), id)];
        t.strictSame(part.own, whole.own, name);
        t.equal(part.own.length, 5);
        // A summary leads to every branch.
        if (hubNetworks[0] !== '10.0.0.0/8') t.ok(part.size < whole.size, 'from fewer transits');
      }
    },
  );
