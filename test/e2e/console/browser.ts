/** A headless Chromium at the console of a lab's agent. */

import { chromium } from 'playwright-core';
import { publishConsole } from '../../../ops/lab/console-address.ts';
import { type LabAgent, until } from '../../../ops/lab/lab.ts';
import { programPath, requirePrograms } from '../../../ops/lab/packages.ts';

/** A script that gives the titles of the map's parts that are out of view, too small or covered. */
export const LAYOUT_FAULTS = `(() => {
  const parts = [...document.querySelectorAll('.site, .label')];
  const canvas = document.querySelector('.canvas').getBoundingClientRect();
  const meet = (a, b) => a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  return parts.filter((part) => {
    const box = part.getBoundingClientRect();
    return box.left < canvas.left || box.right > canvas.right || box.top < canvas.top || box.bottom > canvas.bottom ||
      parseFloat(getComputedStyle(part).fontSize) * box.width / part.offsetWidth < 11.9 ||
      parts.some((other) => other !== part && meet(box, other.getBoundingClientRect()));
  }).map((part) => part.title);
})()`;

const LIMIT_MS = 60_000;

export async function openConsole(agent: LabAgent) {
  return openBrowser(await publishConsole(agent));
}

export async function openBrowser(address: { readonly url: string; close(): void }) {
  requirePrograms({ chromium: 'chromium' });
  const browser = await chromium.launch({
    executablePath: programPath('chromium') ?? 'chromium',
    // No name resolves, so neither the browser nor the page reaches anything but the lab.
    args: [
      '--disable-gpu',
      '--disable-quic',
      '--no-proxy-server',
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
    ],
  });
  const context = await browser.newContext({
    viewport: { width: 1280, height: 820 },
    reducedMotion: 'reduce',
  });
  const page = await context.newPage();
  page.setDefaultTimeout(LIMIT_MS);
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  return {
    page,
    url: address.url,
    button,
    /** Waits until a script is true. `page.waitForFunction` repeats it with eval, which the console's CSP forbids. */
    holds: (script: string) => until(script, LIMIT_MS, () => page.evaluate<boolean>(script)),
    open: (name: string) => page.getByRole('navigation').getByRole('link', { name }).click(),
    async signIn({
      client_id,
      client_secret,
    }: {
      readonly client_id: string;
      readonly client_secret: string;
    }) {
      await page.getByLabel('Client ID').fill(client_id);
      await page.getByLabel('Client secret').fill(client_secret);
      await page.keyboard.press('Enter');
    },
    /** Drags along the timeline, between two shares of its width. */
    async scrub(from: number, to: number, steps = 5) {
      const { x = 0, y = 0, width = 0 } = (await page.locator('.bar').boundingBox()) ?? {};
      await page.mouse.move(x + width * from, y + 30);
      await page.mouse.down();
      await page.mouse.move(x + width * to, y + 30, { steps });
      await page.mouse.up();
    },
    async close() {
      address.close();
      await browser.close();
    },
  };
}
