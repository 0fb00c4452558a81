// Many clients of the agent on this host's loopback: clients.mjs PORT COUNT idle|stall|reset|read PATH[,PATH...] [ACCEPT]
// Fails unless another client is served beside the idle ones, and after all others. The token comes in ARCTIC_TOKEN.
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

const HOLD_MS = 12_000;
const [port, count, manner, pathList, accept = '*/*'] = process.argv.slice(2);
const paths = pathList.split(',');
const authorization = `Bearer ${process.env.ARCTIC_TOKEN}`;

async function client(_, number) {
  const socket = connect(Number(port), '127.0.0.1').on('error', () => {});
  const closed = new Promise((resolve) => socket.on('close', resolve));
  const head = `GET ${paths[number % paths.length]} HTTP/1.1\r\nhost: agent\r\nconnection: close\r\n`;
  if (manner !== 'idle')
    socket.write(`${head}accept: ${accept}\r\nauthorization: ${authorization}\r\n\r\n`, () => {
      if (manner === 'reset') socket.resetAndDestroy();
    });
  if (manner === 'read') socket.resume();
  else setTimeout(() => socket.destroy(), HOLD_MS);
  await closed;
}

const all = Promise.all(Array.from({ length: Number(count) }, client));
await (manner === 'idle' ? sleep(HOLD_MS / 2) : all);
const { status } = await fetch(`http://127.0.0.1:${port}${paths[0]}`, { headers: { authorization, accept } });
if (status !== 200) throw new Error(`the next client got ${status}`);
process.exit(0);
