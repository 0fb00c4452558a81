/** A host on the internet floods the API's port. It gets no console, and the cluster shows no fault. */
import { findLine } from '../../../ops/lab/uplinks.ts';
import type { RealWorld } from './cluster.ts';

const ADDRESS = '198.18.0.9';
const FLOOD = `
import http.client, ssl, sys, time
end, seen = time.time() + 10, set()
while time.time() < end:
    for method, path, body in ('GET', '/console', None), ('POST', '/v1/peer/handshake', [b'a'] * 60000):
        c = http.client.HTTPSConnection(sys.argv[1], 8080, timeout=2, source_address=('${ADDRESS}', 0), context=ssl._create_unverified_context())
        try:
            c.request(method, path, body and b'1\\r\\na\\r\\n' * len(body) + b'0\\r\\n\\r\\n', {'transfer-encoding': 'chunked', 'content-type': 'application/json'} if body else {})
            seen.add('%s %d' % (path, c.getresponse().status))
        except (OSError, http.client.HTTPException): time.sleep(0.1)
        c.close()
print(*seen, sep='\\n')`;

export async function flood({ lab, complain }: RealWorld, line: string): Promise<void> {
  const [host = ''] = findLine(lab, line).own.ipv4.split('/');
  await lab.exec('core', ['ip', 'address', 'replace', `${ADDRESS}/32`, 'dev', 'lo']);
  const { stdout } = await lab.exec('core', ['python3', '-c', FLOOD, host], { timeout: 60_000 });
  for (const answer of stdout.match(/^\S+ 2\d\d$/gm) ?? []) complain(`a stranger got ${answer} at ${line}`);
}
