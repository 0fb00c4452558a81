/** Clients that reach the exit's own API through a service. API_CLIENTS_RELEASE=1.11.0 tries a release. */
import t from 'tap';
import { CLIENT_NETWORK, SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { type Release, releaseCommand } from '../../../ops/lab/release.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { siteOf } from '../scenes/routed-site.ts';

const [EXIT, EXIT_6] = ['10.91.3.1', '[fd91:3::1]'];
const [OPERATOR, OTHER] = ['10.91.1.2', '10.91.1.9'];

t.test('a client of a service is judged by its own address', { timeout: 240_000 }, async (t) => {
  const release = process.env['API_CLIENTS_RELEASE'] as Release | undefined;
  const env = { API_OPERATOR_NETWORKS: `${OPERATOR},10.91.2.0/24`, API_TRUSTED_PROXIES: EXIT };
  const { lab, member } = await createCluster({
    env,
    ...(release && { programOf: () => releaseCommand(release) }),
  });
  t.teardown(() => lab.destroy());
  const [entry, exit] = [member(0), member(1)];
  const { route, sh } = siteOf(lab, entry, exit);
  const call = callerOf(exit);
  const service = await route();
  await sh('client', `ip address add ${OTHER}/24 dev eth0`);
  const curl = (host: string, words: string) =>
    sh(
      host,
      `curl -gks -m 10 -o /dev/null -w '%{http_code}' -H 'authorization: Bearer ${exit.token}' ${words} || true`,
    );
  const ask = (from: string, more = '', url = `https://${EXIT}:8080`) =>
    curl('client', `--interface ${from} ${more} ${url}/v1/peers`);
  const becomes = (status: string, what: string, asking = () => ask(OPERATOR)) =>
    t.resolves(
      eventually(what, async () => (await asking()) === status, 20_000),
      what,
    );

  t.same([await ask(OPERATOR), await ask(OTHER)], ['200', '403']);
  t.equal(await ask('fd91:1::2', '', `https://${EXIT_6}:8080`), '403', 'IPv6');
  t.equal(await ask(OTHER, `-H 'x-forwarded-for: ${OPERATOR}'`), '403', 'it is no trusted proxy');
  t.equal(await curl('exit', `http://${EXIT}:8080/v1/peers`), '200', 'the host itself still passes');
  await sh(
    'exit',
    "nft 'table inet host { chain in { type nat hook prerouting priority -100; tcp dport 80 redirect to 8080; }; chain out { type nat hook output priority -100; tcp dport 80 dnat ip to 10.91.3.1:8080; }; }'",
  );
  t.not(await ask(OTHER, '', `https://${EXIT}:80`), '200', 'a redirected port');
  const translate = (match: string) =>
    sh(
      'exit',
      `nft 'table inet other {}; flush table inet other; table inet other { chain out { type nat hook postrouting priority 100; ${match} snat ip to 10.91.2.2; }; }'`,
    );
  await translate('meta mark & 0x2000 == 0x2000');
  t.same([await ask(OPERATOR), await ask(OTHER)], ['200', '403'], "podman's rule does not meet the dials");
  await translate('oifname lo');
  t.same([await ask(OPERATOR), await ask(OTHER)], ['403', '403'], 'a translated dial grants nothing');
  t.equal(await ask('fd91:1::2', '', `https://${EXIT_6}:8080`), '403');
  await translate('oifname none');
  await curl(
    'client',
    `--interface ${OPERATOR} -H 'content-type: application/json' -d '{"name":"remote"}' https://${EXIT}:8080/v1/credentials`,
  );
  t.match(
    await call('GET', '/v1/history?of=remote'),
    `"address":"${OPERATOR}"`,
    'the event names the client',
  );

  await call('PUT', '/v1/cluster/admission', { invitation_required: true });
  await call('PUT', `/v1/peers/${entry.identity.peer_id}`, {
    role: 'limited',
    reach: Object.values(SERVER_NETWORK),
  });
  await becomes('403', "a limited member's statement does not count");
  await call('POST', `${service}/routes`, {
    routes: [{ priority: 90, source_cidr: CLIENT_NETWORK.ipv4, dest_cidr: SERVER_NETWORK.ipv4 }],
  });
  t.equal(await ask(OPERATOR), '403', 'the site could have added that route itself');
  await call('PUT', service, { locked: true });
  await becomes('200', 'a locked service names the source');

  t.equal(
    await ask(OPERATOR, '', `http://${EXIT}:8080`),
    '400',
    'it is not the host itself, so it needs TLS',
  );
  t.equal(await ask(OPERATOR), '401', 'and its token is revoked');
});
