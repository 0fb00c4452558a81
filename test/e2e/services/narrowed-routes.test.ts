/** Routes with a protocol, ports and exceptions, from the command to the server's view of the client. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { findingsOf, read } from '../scenes/answers.ts';
import { applied } from '../scenes/barrier.ts';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { operator } from '../scenes/operator.ts';

const [FILES, PHONES, FILES6] = ['10.91.3.2', '10.91.3.70', 'fd91:3::2'];

/** Answers with the address that it sees. A TCP connection then stays open; a datagram is padded to be fragmented. */
const SERVER = `
import selectors, socket, sys
ready, held = selectors.DefaultSelector(), []
for host in sys.argv[1:]:
    for port in 22, 80, 445:
        family = socket.AF_INET6 if ':' in host else socket.AF_INET
        udp = socket.socket(family, socket.SOCK_DGRAM); udp.bind((host, port))
        for s in udp, socket.create_server((host, port), family=family): ready.register(s, selectors.EVENT_READ)
print('ready', flush=True)
while True:
    for key, _ in ready.select():
        try:
            if key.fileobj.type == socket.SOCK_DGRAM:
                peer = key.fileobj.recvfrom(9000)[1]; key.fileobj.sendto(peer[0].encode().ljust(3000), peer)
            else:
                c, peer = key.fileobj.accept(); held.append(c); c.send(peer[0].encode())
        except OSError: pass`;

const ASK = `
import concurrent.futures, socket, sys
def ask(question):
    protocol, host, port = question.split()
    s = socket.socket(socket.AF_INET6 if ':' in host else socket.AF_INET, socket.SOCK_DGRAM if protocol == 'udp' else socket.SOCK_STREAM)
    s.settimeout(2)
    try:
        s.connect((host, int(port)))
        if protocol == 'udp': s.send(bytes(3000))
        seen = s.recv(9000).decode().strip()
        return 'blocked' if not seen else 'direct' if seen == s.getsockname()[0] else 'carried'
    except OSError: return 'blocked'
print(*concurrent.futures.ThreadPoolExecutor(16).map(ask, sys.argv[1:]))`;

const HOLD = `
import socket, sys
s = socket.create_connection((sys.argv[1], int(sys.argv[2]))); s.recv(100); print('open', flush=True)
try: s.recv(1)
except ConnectionResetError: print('reset', flush=True)`;

t.test('a route chooses its traffic', { timeout: 400_000 }, async (t) => {
  const cluster = await createCluster({ forwardRules: 'skip' });
  const { lab, member } = cluster;
  t.teardown(() => lab.destroy());
  const [call, atExit] = [callerOf(member(0)), callerOf(member(1))];
  const arctic = (line: string) => operator(cluster, 0)(...line.split(' '));
  const target_peer_id = member(1).identity.peer_id;
  const { id } = JSON.parse(
    await call('POST', '/v1/services', { name: 'web', target_peer_id, on_failure: 'reject' }),
  );
  const routes = `/v1/services/${id}/routes`;
  await lab.exec('server', ['ip', 'address', 'add', `${PHONES}/24`, 'dev', 'eth0']);
  const server = lab.spawn('server', ['python3', '-Sc', SERVER, FILES, PHONES, FILES6]);
  await eventually('the server starts', async () => server.output().includes('ready'));

  async function goes(when: string, expected: Readonly<Record<string, string>>): Promise<void> {
    const questions = Object.keys(expected);
    let seen = {};
    await eventually(when, async () => {
      const answers = (await lab.exec('client', ['python3', '-Sc', ASK, ...questions])).stdout
        .trim()
        .split(' ');
      seen = Object.fromEntries(questions.map((question, at) => [question, answers[at]]));
      return isDeepStrictEqual(seen, expected);
    }).catch(() => undefined);
    t.strictSame(seen, expected, when);
  }

  t.match(
    await arctic('routes add --service web --priority 1 --dest-cidr 10.91.3.0/24 --except 10.91.3.64/27'),
    { code: 0 },
  );
  await goes('everything except the telephones', {
    [`tcp ${FILES} 80`]: 'carried',
    [`udp ${FILES} 80`]: 'carried',
    [`tcp ${PHONES} 80`]: 'direct',
    [`udp ${PHONES} 80`]: 'direct',
  });
  t.match((await read(member(0), `/v1/which?address=${PHONES}`)).now, {
    route: null,
    others: [{ route_id: 1, reason: 'excepted' }],
  });

  const both = '--dest-cidr 10.91.3.0/24,fd91:3::/64';
  t.match(await arctic(`routes add --service web --priority 1 ${both} --protocol tcp --ports 445,22`), {
    code: 0,
  });
  await goes('excepted traffic falls through to the next route', {
    [`tcp ${PHONES} 22`]: 'carried',
    [`tcp ${PHONES} 80`]: 'direct',
  });
  await call('DELETE', `${routes}/1`);
  const onlyFiles = {
    [`tcp ${FILES} 445`]: 'carried',
    [`tcp ${FILES} 22`]: 'carried',
    [`tcp ${FILES6} 445`]: 'carried',
    [`tcp ${FILES} 80`]: 'direct',
    [`udp ${FILES} 445`]: 'direct',
    [`tcp ${FILES6} 80`]: 'direct',
  };
  await goes('only TCP 445 and 22', onlyFiles);
  t.match(JSON.parse((await arctic(`which ${FILES} --port 445 --json`)).stdout), {
    protocol: 'tcp',
    port: 445,
    now: { route: { route_id: 2, service: 'web' } },
  });
  t.match(JSON.parse(await call('GET', `/v1/which?address=${FILES}&protocol=udp&port=445`)).now, {
    route: null,
    others: [{ route_id: 2, ports: '22,445', reason: 'other_traffic' }],
  });
  t.match(
    JSON.parse(await call('PUT', `${routes}/2`, { priority: 2, dest_cidr: '10.91.3.0/24' })),
    { id: 2, protocol: 'tcp', ports: '22,445' },
    'a PUT without the fields keeps them',
  );

  const forward = (rules: string) =>
    `table inet site { chain forward { type filter hook forward priority 0; ${rules}; }; }`;
  await lab.exec('entry', ['nft', forward('tcp dport 23 drop; tcp dport 22 drop')]);
  t.match(
    await findingsOf(operator(cluster, 0), 'host-forward-rules-bypassed'),
    [{ text: /22,445.* rule 2\b/ }],
    'doctor names only the rule for a chosen port',
  );
  await lab.exec('entry', ['nft', 'delete table inet site']);

  const file = join(lab.directory, 'cluster.yaml');
  const exported = (await arctic('compose export')).stdout;
  writeFileSync(file, exported);
  t.match(await arctic(`compose diff ${file}`), { code: 0 });
  writeFileSync(file, exported.replace(/ +protocol: tcp\n/g, ''));
  t.match(await arctic(`compose apply ${file} --yes`), { code: 0 });
  await goes('fragmented datagrams and their answers, by port', {
    [`udp ${FILES} 445`]: 'carried',
    [`udp ${FILES6} 445`]: 'carried',
    [`udp ${FILES} 80`]: 'direct',
    [`udp ${FILES6} 80`]: 'direct',
  });
  await arctic('compose rollback --yes');
  await goes('rolled back', onlyFiles);

  const plain = await arctic('routes update 2 --service web --protocol any --ports= --json');
  t.match(JSON.parse(plain.stdout), { id: 4 }, 'a route that is no longer narrowed gets another ID');
  await goes('widened', { [`tcp ${FILES} 80`]: 'carried' });
  const hold = (host: string, port: string) => lab.spawn('client', ['python3', '-Sc', HOLD, host, port]);
  const [ssh, web, phone] = [hold(FILES, '22'), hold(FILES, '80'), hold(PHONES, '22')];
  await eventually('all are open', async () =>
    [ssh, web, phone].every((one) => one.output().includes('open')),
  );
  await call('PUT', `${routes}/4`, { ports: '22,445', except_cidrs: [`${PHONES}/32`] });
  await call('PUT', `${routes}/5?reset_flows=true`, { priority: 3 });
  await eventually('SSH is reset', async () => ssh.output().includes('reset'));
  await goes('what the whole route protected stays blocked', { [`tcp ${FILES} 80`]: 'blocked' });
  t.match(await arctic('sites release 10.91.3.0/24 --yes'), { code: 0 });
  await goes('narrowed again', { [`tcp ${FILES} 80`]: 'direct', [`udp ${FILES} 22`]: 'carried' });
  t.strictSame(
    [web.output(), phone.output()],
    ['open\n', 'open\n'],
    'the reset spares connections that the route did not choose',
  );

  t.match(
    JSON.parse(await call('GET', `/v1/history?of=${PHONES}`))
      .access.map(({ route_id }: { route_id: number }) => route_id)
      .join(),
    /^(2,)+4$/,
    'routes 1 and 5 never led to the telephones',
  );
  await applied(cluster.members);
  t.match(await read(member(0), '/v1/drift'), { drift: false });

  // The entry does not learn of the exit's change, so it goes on sending.
  const cut =
    'table inet cut { chain in { type filter hook input priority 0; iifname wan0 tcp dport 8080 drop; iifname wan0 tcp sport 8080 drop; }; }';
  for (const host of ['entry', 'exit']) await lab.exec(host, ['nft', cut]);
  await atExit('PUT', `${routes}/5`, { ports: '445' });
  await goes('the exit refuses other ports', {
    [`tcp ${FILES} 22`]: 'blocked',
    [`udp ${FILES} 22`]: 'blocked',
    [`tcp ${FILES} 445`]: 'carried',
    [`udp ${FILES} 445`]: 'carried',
  });
  await atExit('PUT', `${routes}/5`, { except_cidrs: ['10.91.3.0/30'] });
  await goes('the exit refuses excepted networks', {
    [`tcp ${FILES} 445`]: 'blocked',
    [`udp ${FILES} 445`]: 'blocked',
    [`tcp ${FILES6} 445`]: 'carried',
  });

  const guarded = {
    [`tcp ${FILES} 22`]: 'blocked',
    [`udp ${FILES} 22`]: 'blocked',
    [`tcp ${FILES6} 445`]: 'blocked',
    [`tcp ${FILES} 80`]: 'direct',
    [`udp ${FILES6} 445`]: 'direct',
    [`tcp ${PHONES} 22`]: 'direct',
  };
  await member(0).agent.stop();
  await lab.exec('entry', ['sysctl', '-w', 'net.ipv4.ip_forward=1', 'net.ipv6.conf.all.forwarding=1']);
  await goes('the guard blocks only the chosen traffic', guarded);
  await lab.exec('entry', ['nft', 'delete table inet arctic_guard']);
  await goes('without the guard', { [`tcp ${FILES} 22`]: 'direct' });
  t.match(await arctic('agent --load-guard'), { code: 0 });
  await goes('so does the saved guard', guarded);
});
