/**
 * Root on a branch tries to take over a closed cluster with ordinary commands and the API.
 * test/simulation/cluster/members.test.ts has the sentences of the refusals.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { SERVER_NETWORK } from '../../../ops/lab/lab.ts';
import { OPERATIONS } from '../../../src/api/schemas/operations.ts';
import { jsonOf } from '../scenes/answers.ts';
import { replicated } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually, type Member, obtainToken } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';
import { serveSourceEcho } from '../scenes/source-echo.ts';

const ask = async (by: Member, method: string, path: string, body?: unknown) =>
  JSON.parse((await callerOf(by)(method, path, body)) || 'null');

t.test('a limited member', { timeout: 300_000 }, async (t) => {
  const cluster = await createCluster({
    agents: ['entry', 'exit', 'shop'],
    join: false,
    env: { HEARTBEAT_SECONDS: '1' },
  });
  const { lab, member, members } = cluster;
  t.teardown(() => lab.destroy());
  const [branch, hq, shop] = [member(0), member(1), member(2)];
  const [branchId, hqId, shopId] = [branch, hq, shop].map(({ identity }) => identity.peer_id) as [
    string,
    string,
    string,
  ];
  const [atBranch, atHq] = [operator(cluster, 0), operator(cluster, 1)];
  const recoveryFile = join(branch.agent.configDir, 'recovery.token');
  const recovery = { 'x-arctic-recovery': readFileSync(recoveryFile, 'utf8').trim() };
  const isCarried = await serveSourceEcho(lab);

  await ask(hq, 'PUT', '/v1/cluster/admission', { invitation_required: true });
  const invited = await jsonOf(atHq, 'peers', 'invite', '--role', 'limited', '--reach', SERVER_NETWORK.ipv4);
  t.match(await atBranch('peers', 'add', invited.token), { code: 0 });
  const file = join(hq.agent.host.directory, 'cluster.yaml');
  const peers = [
    { name: 'entry', address: branch.agent.address },
    { name: 'exit', address: hq.agent.address },
    { name: 'shop', address: shop.agent.address, role: 'limited', reach: ['10.7.0.0/16'] },
  ];
  const routes = [{ priority: 100, dest_cidr: '10.7.0.0/16' }];
  const services = [{ name: 'till', source_peer: 'shop', target_peer: 'exit', routes }];
  writeFileSync(file, JSON.stringify({ version: 'v1', peers, services }));
  t.match(await atHq('compose', 'apply', file, '--yes', '--url', hq.agent.url), { code: 0 });
  t.has(
    (await jsonOf(atHq, 'compose', 'export')).peers.filter(({ role }) => role === 'limited'),
    [
      { name: 'entry', reach: [SERVER_NETWORK.ipv4] },
      { name: 'shop', reach: ['10.7.0.0/16'] },
    ],
  );
  const till = (await ask(hq, 'GET', '/v1/services')).services[0].id;

  await t.test('carries the service that its operator makes within the reach', async (t) => {
    const created = await atBranch('services', 'create', '--name', 'own', '--target-peer', 'exit', '--json');
    t.match(JSON.parse(created.stdout).verdict, { exits: { tcp: hqId } }, "the branch's own view");
    const route = ['--service', 'own', '--priority', '100', '--dest-cidr', SERVER_NETWORK.ipv4];
    t.match(await atBranch('routes', 'add', ...route), { code: 0 });
    t.ok(await isCarried('tcp'));
    t.has(
      (await ask(branch, 'GET', '/v1/history?of=own')).events[0],
      { type: 'service.created', actor_name: 'entry-admin', origin_name: 'exit' },
      'the head office wrote it in the name of the branch',
    );
    t.match(await atBranch('drift'), { code: 0 });
    t.has(await jsonOf(atHq, 'which', '10.91.3.2', '--at', 'now', '--peer', 'entry'), {
      host: 'entry',
      past: { route: { service: 'own' } },
    });
  });
  await t.test('follows only its own traffic through the hub', async (t) => {
    const onward = await ask(hq, 'POST', '/v1/services', { name: 'onward', target_peer_id: shopId });
    const back = await ask(hq, 'POST', '/v1/services', { name: 'back', target_peer_id: branchId });
    for (const [{ id }, dest_cidr] of [
      [onward, '10.91.3.192/26'],
      [back, '10.7.1.0/24'],
    ])
      await ask(hq, 'POST', `/v1/services/${id}/routes`, { routes: [{ priority: 100, dest_cidr }] });
    await replicated(members);
    const transitsFor = async ({ agent, token }: Member) => {
      const headers = { 'x-arctic-peer': hqId };
      return (await agent.request('GET', '/v1/hubs?since=now', { token, headers })).json().transits;
    };
    await eventually('the hub answers', async () => (await transitsFor(branch)).length > 0, 60_000);
    t.has(await transitsFor(branch), [{ hub: 'exit', onward_service: 'onward' }]);
    const servicesFor = async (by: Member) => (await transitsFor(by)).map(({ service }) => service);
    t.same([await servicesFor(branch), await servicesFor(hq)], [['own'], ['till', 'own']]);
    for (const { id } of [onward, back]) await ask(hq, 'DELETE', `/v1/services/${id}`);
    await replicated(members);
  });
  const own = (await ask(branch, 'GET', '/v1/services')).services.at(-1).id;
  const stateOfHq = async () => {
    const { state } = await ask(hq, 'GET', '/v1/replay');
    const credentials = state.credentials.filter(({ site }: { site?: string }) => site !== branchId);
    return [{ ...state, credentials }, await ask(hq, 'GET', '/v1/invitations')];
  };
  await eventually('both have accepted their limits', async () => {
    return (await ask(hq, 'GET', '/v1/events?type=peer.limit_accepted')).events.length === 2;
  });
  const before = await stateOfHq();

  await t.test('gains nothing by commands with its recovery token', async (t) => {
    for (const line of [
      'routes add --service own --priority 1 --dest-cidr 10.99.0.0/16',
      'services create --name grab --source-peer shop --target-peer entry',
      'routes add --service till --priority 1 --dest-cidr 0.0.0.0/0',
      'services update till --target-peer entry',
      `credentials revoke ${hq.identity.client_id} --yes`,
      'peers delete exit --yes',
    ]) {
      const answer = await atBranch(...line.split(' '), '--recovery-token-file', recoveryFile, '--trace');
      t.match(answer, { code: 5, stderr: '"code": "FORBIDDEN"' }, line);
    }
  });

  await t.test('gains nothing by any writing route of the API', async (t) => {
    const { license } = (await ask(hq, 'GET', '/v1/replay?projection=license')).state;
    const invitation = (await ask(hq, 'POST', '/v1/invitations')).id;
    const state = await stateOfHq();
    const route = { priority: 1, dest_cidr: '10.99.0.0/16' };
    const refused: Readonly<Record<string, readonly (readonly [path: string, body?: unknown])[]>> = {
      replaceLicense: [['/v1/license', cluster.issuer.issue({ days: 99 })]],
      addPeer: [['/v1/peers', { address: '10.91.1.2:8080' }]],
      previewPeer: [['/v1/peers/preview', { address: '10.91.1.2:8080' }]],
      updatePeer: [
        [`/v1/peers/${hqId}`, { address: branch.agent.address }],
        [`/v1/peers/${branchId}`, { role: 'full' }],
        [`/v1/peers/${branchId}`, { reach: ['0.0.0.0/0'] }],
        [`/v1/peers/${branchId}`, { name: 'head-office' }],
      ],
      removePeer: [[`/v1/peers/${shopId}`]],
      replacePeer: [[`/v1/peers/${shopId}/replace`, { successor_id: branchId }]],
      createInvitation: [['/v1/invitations', {}]],
      admitHost: [['/v1/waiting-hosts/00000000/admit', { site: 'hq' }]],
      revokeInvitation: [[`/v1/invitations/${invitation}`]],
      setAdmission: [['/v1/cluster/admission', { invitation_required: false }]],
      createService: [['/v1/services', { target_peer_id: hqId, requires_interface: true }]],
      updateService: [
        [`/v1/services/${own}`, { source_peer_id: shopId }],
        [`/v1/services/${own}`, { requires_interface: true }],
        [`/v1/services/${till}`, { source_peer_id: branchId }],
        [`/v1/services/${till}`, { fallback_peer_ids: [branchId] }],
        [`/v1/services/${till}?reset_flows=true`, { name: 'till' }],
      ],
      deleteService: [[`/v1/services/${till}`]],
      reverseService: [[`/v1/services/${own}/reverse`, { client_cidrs: ['10.99.0.0/16'] }]],
      addRoutes: [[`/v1/services/${own}/routes`, { routes: [{ priority: 1, source_cidr: '10.91.1.0/24' }] }]],
      updateRoute: [
        [`/v1/services/${own}/routes/1`, route],
        [`/v1/services/${own}/routes/1`, { ...route, ports: '22' }],
        [`/v1/services/${till}/routes/1`, { priority: 2 }],
      ],
      deleteRoute: [[`/v1/services/${till}/routes/1`]],
      applyChanges: [['/v1/changes', { changes: [{ kind: 'delete_service', id: till }] }]],
      createSite: [['/v1/sites', { name: 'mine', gateway_ids: [branchId], networks: ['10.99.0.0/16'] }]],
      joinSite: [['/v1/sites/join', { networks: ['10.99.0.0/16'] }]],
      connectSites: [['/v1/sites/connect', { adopt: true }]],
      linkSites: [['/v1/sites/link', { sites: ['mine', 'other'] }]],
      unlinkSites: [['/v1/sites/unlink', { sites: ['mine', 'other'] }]],
      updateSite: [[`/v1/sites/site_${'0'.repeat(26)}`, { networks: ['10.99.0.0/16'] }]],
      deleteSite: [[`/v1/sites/site_${'0'.repeat(26)}`]],
      closeSite: [[`/v1/sites/site_${'0'.repeat(26)}/close`]],
      reportSharedAddress: [['/v1/sites/shared-address', { held: true }]],
      releaseNetworks: [['/v1/sites/release', { networks: ['10.99.0.0/16'] }]],
      addAccessRule: [['/v1/access-rules', { action: 'allow', from: ['all'], to: ['all'] }]],
      enforceAccessRule: [['/v1/access-rules/1/enforce']],
      deleteAccessRule: [['/v1/access-rules/1']],
      renameCredential: [[`/v1/credentials/${hq.identity.client_id}`, { name: 'mine' }]],
      revokeCredential: [[`/v1/credentials/${shop.identity.client_id}`]],
      acquireLock: [['/v1/cluster/lock', {}]],
      rotateCredential: [['/v1/cluster/credentials/rotate']],
      initCluster: [['/v1/cluster/init', { force: true }]],
      bootstrap: [['/v1/bootstrap', { license }]],
    };
    // These are refused for a full member, too.
    const otherCodes = {
      bootstrap: 'ALREADY_BOOTSTRAPPED',
      setAdmission: 'INVALID_REQUEST',
      reportSharedAddress: 'INVALID_REQUEST',
    };
    const ofItself = [
      'leaveCluster',
      'createCredential',
      'resumeChanges',
      'rewindHistory',
      'writeAsPeer',
      'setOwnForwardRules',
    ];
    for (const [name, operation] of Object.entries(OPERATIONS)) {
      const [method = ''] = name.split(' ');
      if (method === 'GET' || 'transient' in operation || ofItself.includes(operation.id)) continue;
      if (operation.id === 'releaseLock') continue;
      t.ok(refused[operation.id], `${name} is tried`);
      for (const [path, body] of refused[operation.id] ?? []) {
        const ways = [{ headers: recovery }, { token: branch.token, headers: { 'x-arctic-peer': hqId } }];
        for (const way of ways) {
          const { status, text } = await branch.agent.request(method, path, { ...way, body });
          t.match(
            JSON.parse(text).code,
            new RegExp(`^(FORBIDDEN|${otherCodes[operation.id] ?? 'FORBIDDEN'})$`),
            `${method} ${path}: ${status} ${text}`,
          );
        }
      }
    }
    await ask(hq, 'POST', '/v1/cluster/lock', {});
    await replicated(members);
    t.match(await branch.agent.request('DELETE', '/v1/cluster/lock?force=true', { headers: recovery }), {
      status: 403,
    });
    const locked = await branch.agent.request('DELETE', `/v1/services/${own}`, { headers: recovery });
    t.match(locked.text, 'CLUSTER_LOCKED', 'its recovery token does not pass the lock');
    await ask(hq, 'DELETE', '/v1/cluster/lock?force=true');
    const withoutLock = ([{ cluster: _, ...rest }, invitations]: Awaited<ReturnType<typeof stateOfHq>>) => [
      rest,
      invitations,
    ];
    t.same(withoutLock(await stateOfHq()), withoutLock(state));
    t.same(state[0], before[0]);
    t.ok(await isCarried('tcp'), 'its own service still carries');
  });

  await t.test('has credentials for its own site only, and gets no other', async (t) => {
    const made = await ask(branch, 'POST', '/v1/credentials', { scopes: ['admin'] });
    const token = await obtainToken(branch.agent, made.client_id, made.client_secret);
    await replicated(members);
    t.match(await callerOf(hq)('GET', '/v1/credentials'), made.client_id);
    await t.rejects(obtainToken(hq.agent, made.client_id, made.client_secret), /^no token: 401/);
    for (const other of [hq, shop])
      t.match(await other.agent.request('GET', '/v1/peers', { token }), { status: 401 });
    await t.rejects(
      obtainToken(branch.agent, hq.identity.client_id, hq.identity.client_secret),
      /^no token: 401/,
    );
    t.match(await branch.agent.request('GET', '/v1/peers', { token: hq.token }), { status: 401 });

    // So the request below cannot have carried the token of the head office.
    const headers = { 'x-arctic-peer': branchId };
    t.match(await hq.agent.request('GET', '/v1/drift', { token: hq.token, headers }), { status: 200 });
    const secret = new URLSearchParams({ grant_type: 'client_credentials', ...hq.identity });
    t.match(await hq.agent.request('POST', '/v1/oauth/token', { headers, body: secret }), { status: 403 });
    t.match(await hq.agent.request('GET', '/v1/peers', { headers: { ...headers, ...recovery } }), {
      status: 403,
    });

    t.match(await atHq('credentials', 'create', '--update-config', '--url', hq.agent.url), { code: 0 });
    t.has(
      (await jsonOf(atHq, 'peers', 'list')).find(({ id }) => id === branchId),
      { role: 'limited' },
    );
    const config = readFileSync(join(hq.agent.host.directory, 'home/.config/arctic/config.yaml'), 'utf8');
    t.match(config, hqId);
    for (const id of [branchId, shopId])
      t.notMatch(config, id, 'the command line falls back to no limited member');
  });

  await t.test("a forwarded request needs the history's scope for clients' addresses", async (t) => {
    for (const [scope, status] of Object.entries({ 'services.read': 403, 'history.read': 200 })) {
      const made = await ask(hq, 'POST', '/v1/credentials', { scopes: [scope] });
      const token = await obtainToken(hq.agent, made.client_id, made.client_secret);
      await replicated(members);
      const headers = { 'x-arctic-peer': branchId };
      t.match(await hq.agent.request('GET', '/v1/usage?by=client', { token, headers }), {
        status,
        text: status === 200 ? branchId : 'history.read',
      });
    }
    const upward = { token: branch.token, headers: { 'x-arctic-peer': hqId } };
    t.match(await branch.agent.request('GET', '/v1/usage?by=client', upward), { status: 403 });
  });

  await t.test('a reader of the history changes nothing, and sees no license', async (t) => {
    const made = await ask(hq, 'POST', '/v1/credentials', { scopes: ['history.read'] });
    const token = await obtainToken(hq.agent, made.client_id, made.client_secret);
    for (const argv of [
      ['history', 'own'],
      ['which', '10.91.3.2'],
      ['drift'],
      ['replay', '--diff-with', '1'],
    ])
      t.notMatch((await atHq(...argv, '--token', token, '--trace')).stderr, /^< 40[13]$/m, argv.join(' '));
    const { signature } = await ask(hq, 'GET', '/v1/license');
    for (const path of ['/v1/replay', '/v1/replay?diff_with=0'])
      t.notOk((await callerOf({ ...hq, token })('GET', path)).includes(signature), path);
    await t.rejects(ask({ ...hq, token }, 'DELETE', `/v1/services/${own}`), /403/);
  });

  await t.test('a change that crosses a limit is refused everywhere, and shown', async (t) => {
    t.has(await jsonOf(atHq, 'peers', 'update', 'shop', '--role', 'full'), { role: 'full' });
    await replicated(members);
    await lab.setInterface('shop', 'wan0', 'down');
    await ask(shop, 'PUT', `/v1/services/${till}`, { name: 'taken' });
    await ask(hq, 'PUT', `/v1/peers/${shopId}`, { role: 'limited' });
    await lab.setInterface('shop', 'wan0', 'up');
    await lab.exec('shop', ['ip', 'route', 'replace', 'default', 'via', '10.91.22.254']);
    await eventually(
      'the condition',
      async () => {
        await ask(shop, 'POST', '/v1/cluster/sync');
        return /events-refused.*one-full-member/s.test(await callerOf(hq)('GET', '/v1/cluster/status'));
      },
      60_000,
    );
    await eventually(
      'the shop agrees',
      async () => (await ask(shop, 'GET', `/v1/services/${till}`)).name === 'till',
    );
    const refused = (await ask(hq, 'GET', `/v1/events?origin=${shopId}&type=service.updated`)).events.at(-1);
    t.equal(refused.evidence, 'refused');
    for (const path of ['/v1/history?of=till', '/v1/timeline/events'])
      t.ok(
        (await ask(hq, 'GET', path)).events.some(({ position }) => position === refused.position),
        path,
      );
    t.match(
      await callerOf(hq)('GET', '/v1/audit?format=report'),
      /taken.*refused: its host is a limited member/,
    );
    const read = await hq.agent.request('GET', `/v1/services/${till}`, { token: hq.token });
    const headers = { 'if-match': String(read.headers['etag']) };
    const body = { bandwidth_limit_mbps: 5 };
    t.match(await hq.agent.request('PUT', `/v1/services/${till}`, { token: hq.token, headers, body }), {
      status: 200,
    });
    t.match(await ask(hq, 'GET', '/v1/replay/verify'), { matches: true });
  });

  await t.test("the manual's recipe for a stolen host", async (t) => {
    t.has(await jsonOf(atHq, 'peers', 'delete', 'shop', '--yes'), {
      revoked_credentials: [shop.identity.client_id],
    });
    t.ok(
      (await jsonOf(atHq, 'events', 'list', '--origin', shopId)).some(
        ({ evidence }) => evidence === 'refused',
      ),
    );
    t.match(await atHq('history', 'till'), { code: 0 });
    t.match(await atHq('services', 'delete', 'till', '--yes'), { code: 0 });
    t.notMatch(await callerOf(hq)('GET', '/v1/cluster/status'), 'events-refused');
  });
});
