// npm run sim, npm run soak. Bundled, as the daemon is, the simulator begins at once and plays a seventh faster; and a soak of hours keeps
// its code while the sources are worked on.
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
