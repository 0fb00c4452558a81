import t from 'tap';
import { bareHosts } from '../scenes/bare-hosts.ts';
import { joinAndRoute, placeAndTest, setUpFirst } from './usual-way.ts';

t.setTimeout(600_000);

t.test('setup measures the line, and its last screen has the step, the verdict and the rates', async (t) => {
  const { entry, exit } = await bareHosts(t);
  const person = await joinAndRoute(entry, (await setUpFirst(exit)).token);
  t.match(await placeAndTest(person, 'beside', true), /ip route add .*\nReady: .*Mbit\/s\s+against/s);
  await person.answer(/Waiting for the first client/);
  t.equal(await person.leaves(), 0, person.screen());
});
