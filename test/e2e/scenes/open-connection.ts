/** A TCP connection to the server of source-echo.ts that stays open until a test asks for its fate. */
import type { Lab } from '../../../ops/lab/lab.ts';
import { eventually } from './cluster.ts';

const CLIENT = `
import errno, signal, socket, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
s = socket.create_connection((sys.argv[1], 7000), 20)
s.recv(100)
print('open', flush=True)
signal.sigwait([signal.SIGUSR1])
try:
    s.send(b'hello')
    print('answered' if s.recv(100) else 'closed')
except OSError as error: print(errno.errorcode.get(error.errno, 'timeout'))`;

/** The result sends on the connection once. It gives `answered`, `closed`, an errno's name, or `timeout` after 20 s. */
export async function openConnection(
  lab: Lab,
  from: string,
  address: string,
): Promise<() => Promise<string>> {
  const client = lab.spawn(from, ['python3', '-S', '-c', CLIENT, address]);
  await eventually('the connection opens', async () => client.output().includes('open'));
  return async () => {
    client.kill('SIGUSR1');
    await client.ended;
    return client.output().replace('open', '').trim();
  };
}
