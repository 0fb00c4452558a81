// Builds the files of the console, which src/api/handlers/console.ts serves.
import { join } from 'node:path';
import { build } from 'esbuild';

export const buildConsole = (root, directory) =>
  build({
    absWorkingDir: root,
    entryPoints: ['index.html', 'main.tsx', 'style.css', 'icon.svg'].map((name) =>
      join(root, 'src', 'console', name),
    ),
    outdir: join(directory, 'console'),
    loader: { '.html': 'copy', '.svg': 'copy' },
    bundle: true,
    minify: true,
    format: 'esm',
    target: ['chrome111', 'firefox115', 'safari16.4'],
    metafile: true,
    logLevel: 'warning',
  });
