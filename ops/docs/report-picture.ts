/** Takes the picture of the sample bundle's report: `node --import=tsx ops/docs/report-picture.ts`. screenshots.ts runs it too. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { openBrowser } from '../../test/e2e/console/browser.ts';
import { requirePrograms } from '../lab/packages.ts';

requirePrograms({ pngquant: 'pngquant' });
const sample = join(import.meta.dirname, 'audit-sample/audit.tar.gz');
const { page, close } = await openBrowser({ url: 'about:blank', close() {} });
await page.setViewportSize({ width: 1_100, height: 1_160 });
await page.setContent(
  execFileSync('tar', ['-xzOf', sample, 'arctic-audit/report.html'], { encoding: 'utf8' }),
);
const small = execFileSync('pngquant', ['--nofs', '-'], { input: await page.screenshot() });
writeFileSync(join(import.meta.dirname, 'images/audit-report.png'), small);
await close();
