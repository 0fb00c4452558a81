// `publish.mjs SOCKET`: the reverse of relay.py. Offers a unix socket of a lab on a free loopback port, prints that address,
// and ends when the lab is removed.
import { existsSync } from 'node:fs';
import { createConnection, createServer } from 'node:net';
import { pipeline } from 'node:stream';

const [path] = process.argv.slice(2);

const server = createServer({ noDelay: true }, (near) =>
  pipeline(near, createConnection(path), near, () => {}),
);
const scheme = path.endsWith('.https') ? 'https' : 'http';
server.listen(0, '127.0.0.1', () => console.log(`${scheme}://127.0.0.1:${server.address().port}/console`));
setInterval(() => existsSync(path) || process.exit(), 1_000);
