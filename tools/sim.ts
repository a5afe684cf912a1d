// Implements `npm run sim`. Bundling makes the simulator start immediately and run about 15% faster.
// It also lets a long soak test keep its code while the sources are edited.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build, stop } from 'esbuild';

const outdir = mkdtempSync(join(tmpdir(), 'ruche-sim-'));
process.once('exit', () => rmSync(outdir, { recursive: true }));
await build({
  absWorkingDir: join(import.meta.dirname, '..'),
  entryPoints: { main: 'test/sim/cli/main.ts', worker: 'test/sim/pool/worker.ts' },
  outdir,
  outExtension: { '.js': '.mjs' },
  bundle: true,
  platform: 'node',
  format: 'esm',
  sourcemap: 'linked',
  sourcesContent: false,
  banner: {
    js: "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);",
  },
  logLevel: 'warning',
});
await stop();
await import(join(outdir, 'main.mjs'));
