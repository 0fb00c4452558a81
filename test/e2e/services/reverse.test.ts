/** `services reverse`, with a capture of the router between two sites as the witness. */
import t from 'tap';
import { callerOf, createCluster, eventually } from '../scenes/cluster.ts';
import { SERVER_ROUTES, serve } from '../scenes/watched-line.ts';

/** Prints the mark of every frame in which it can be read. */
const CAPTURE = `
import re, socket
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3)); s.bind(('wan0', 0))
print('ready', flush=True)
while True:
    for mark in re.findall(rb'MARK-[a-z0-9-]+', s.recv(70000)): print(mark.decode(), flush=True)`;

const ECHO = `
import socket, threading
def udp(s):
    while True: s.sendto(*s.recvfrom(99))
def tcp(s):
    while True: c = s.accept()[0]; c.send(c.recv(99)); c.close()
u = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM); u.bind(('::', 5004))
threading.Thread(target=udp, args=[u]).start()
s = socket.create_server(('::', 5004), family=socket.AF_INET6, dualstack_ipv6=True)
print('ready', flush=True)
tcp(s)`;

const CALL = `
import socket, sys
for host in sys.argv[2:]:
    for kind in socket.SOCK_DGRAM, socket.SOCK_STREAM:
        s = socket.socket(socket.AF_INET6 if ':' in host else socket.AF_INET, kind)
        mark = ('MARK-%s-%s-%d.' % (sys.argv[1], 'ipv6' if ':' in host else 'ipv4', kind)).encode()
        s.settimeout(10); s.connect((host, 5004)); s.send(mark)
        assert s.recv(99) == mark`;

t.test(
  'traffic that the far site begins is unreadable after one command',
  { timeout: 240_000 },
  async (t) => {
    const { lab, member } = await createCluster({ sites: true });
    t.teardown(() => lab.destroy());
    const call = callerOf(member(0));
    const settings = { name: 'voice', target_peer_id: member(1).identity.peer_id, on_failure: 'reject' };
    const { id } = JSON.parse(await call('POST', '/v1/services', settings));
    await call('POST', `/v1/services/${id}/routes`, { routes: SERVER_ROUTES });
    const [servers, clients] = [await serve(lab), await serve(lab, 'client')];
    await servers.gives('10.91.3.1', 'udp');

    const capture = lab.spawn('core', ['python3', '-c', CAPTURE]);
    const phone = lab.spawn('client', ['python3', '-c', ECHO]);
    await eventually('both start', async () =>
      [capture, phone].every((one) => one.output().includes('ready')),
    );
    const ring = (mark: string) =>
      lab.exec('server', ['python3', '-Sc', CALL, mark, '10.91.1.2', 'fd91:1::2']);
    const readable = (mark: string) =>
      new Set(capture.output().match(new RegExp(`MARK-${mark}.*`, 'g'))).size;
    await ring('before');
    await eventually('UDP and TCP of both families are readable', async () => readable('before') === 4);

    // On the exit, which has to ask the entry for the clients' networks.
    const { agent, token } = member(1);
    const reverse = () =>
      lab.cli('exit', ['services', 'reverse', 'voice', '--json'], {
        env: { ARCTIC_URL: agent.url, ARCTIC_TOKEN: token },
      });
    const made = await reverse();
    const { created, service } = JSON.parse(made.stdout);
    t.ok(created);
    t.match(service, {
      name: 'voice-reverse',
      source_peer_id: member(1).identity.peer_id,
      target_peer_id: member(0).identity.peer_id,
      routes: [{ source_cidr: '10.91.3.0/24', dest_cidr: '10.91.1.0/24' }],
    });
    t.equal(made.stderr, '');
    await clients.gives('10.91.1.1', 'tcp', undefined, 'server');
    await clients.gives('fd91:1::1', 'udp', 'fd91:1::2', 'server');
    await ring('after');
    await servers.gives('10.91.3.1', 'tcp');
    await servers.gives('10.91.3.1', 'udp');
    t.match(JSON.parse((await reverse()).stdout), { created: false, routes_added: 0 });

    await call('DELETE', `/v1/services/${id}`);
    await callerOf(member(1))('DELETE', `/v1/services/${service.id}`);
    const networks = ['10.91.1.0/24', 'fd91:1::/64', '10.91.3.0/24', 'fd91:3::/64'];
    await call('POST', '/v1/sites/release', { networks });
    await clients.gives('10.91.3.2', 'udp', undefined, 'server');
    await ring('last');
    await eventually('the capture has seen all frames until now', async () => readable('last') === 4);
    t.equal(readable('after'), 0);
  },
);
