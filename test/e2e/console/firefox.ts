/**
 * The distribution's Firefox, driven over WebDriver BiDi. Playwright begins with a command that Firefox ESR lacks, so this file has
 * the few methods of a page that the tests need.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { until } from '../../../ops/lab/lab.ts';
import { programPath, requirePrograms } from '../../../ops/lab/packages.ts';

/** No name resolves, so neither the browser nor the page reaches anything but the lab. */
const PREFERENCES = { 'network.dns.disabled': true, 'network.proxy.type': 0, 'ui.prefersReducedMotion': 1 };
const KEYS: Readonly<Record<string, string>> = { Tab: '\uE004', Enter: '\uE007' };
const START_MS = 120_000;

export async function openFirefox() {
  requirePrograms({ 'firefox-esr': 'firefox-esr' });
  const profile = mkdtempSync(join(tmpdir(), 'arctic-firefox-'));
  writeFileSync(
    join(profile, 'user.js'),
    Object.entries(PREFERENCES)
      .map(([name, value]) => `user_pref("${name}", ${value});\n`)
      .join(''),
  );
  const argv = ['--headless', '--no-remote', '--profile', profile, '--remote-debugging-port=0'];
  const child = spawn(programPath('firefox-esr') ?? 'firefox-esr', argv, {
    env: { ...process.env, HOME: profile },
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  const ended = once(child, 'exit');
  process.once('exit', () => child.kill());
  let output = '';
  child.stderr.on('data', (chunk) => {
    output += chunk;
  });
  const address = () => /ws:\/\/127\.0\.0\.1:\d+(?=\s)/.exec(output)?.[0];
  await until('Firefox listens', START_MS, async () => address() !== undefined);
  const socket = new WebSocket(`${address()}/session`);
  await once(socket, 'open');

  const replies = new Map<number, PromiseWithResolvers<unknown>>();
  const listeners: ((error: { readonly message: string }) => void)[] = [];
  socket.addEventListener('message', ({ data }) => {
    const { type, id, result, message, params } = JSON.parse(data);
    if (type === 'success') replies.get(id)?.resolve(result);
    else if (type === 'error') replies.get(id)?.reject(new Error(message));
    else if (params.type === 'javascript')
      for (const listener of listeners) listener({ message: params.text });
  });
  function send(method: string, params: object) {
    const reply = Promise.withResolvers();
    const id = replies.set(replies.size + 1, reply).size;
    socket.send(JSON.stringify({ id, method, params }));
    return reply.promise;
  }
  await send('session.new', { capabilities: {} });
  await send('session.subscribe', { events: ['log.entryAdded'] });

  async function newPage() {
    const { context } = await send('browsingContext.create', { type: 'tab' });
    const press = (keys: readonly string[]) => {
      const actions = keys.flatMap((value) => ['keyDown', 'keyUp'].map((type) => ({ type, value })));
      return send('input.performActions', { context, actions: [{ type: 'key', id: 'keyboard', actions }] });
    };
    const page = {
      goto: (url: string) => send('browsingContext.navigate', { context, url, wait: 'complete' }),
      async evaluate(script: string) {
        const expression = `JSON.stringify((${script}) ?? null)`;
        const found = await send('script.evaluate', { expression, target: { context }, awaitPromise: false });
        if (found.type === 'exception') throw new Error(found.exceptionDetails.text);
        return JSON.parse(found.result.value);
      },
      keyboard: {
        press: (key: string) => press([KEYS[key] ?? key]),
        type: (text: string) => press([...text]),
      },
      setViewportSize: (viewport: object) => send('browsingContext.setViewport', { context, viewport }),
      bringToFront: () => send('browsingContext.activate', { context }),
      on: (_: 'pageerror', listener: (typeof listeners)[number]) => listeners.push(listener),
      context: () => ({ newPage }),
      close: () => send('browsingContext.close', { context }),
    };
    await page.setViewportSize({ width: 1280, height: 820 });
    return page;
  }
  return {
    page: await newPage(),
    async close(): Promise<void> {
      socket.close();
      child.kill();
      await ended;
      rmSync(profile, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}
