import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { build, type Plugin } from 'esbuild';
import type { DashboardBuild } from '../src/api/index.ts';

const WEB = join(import.meta.dirname, '../web');

/** Compiles `web/`. The terminal, the logs and the charts become separate files, which the browser loads on first use. */
export async function bundleDashboard(plugins: Plugin[] = []): Promise<DashboardBuild> {
  const { outputFiles } = await build({
    entryPoints: [join(WEB, 'main.tsx')],
    outdir: 'assets',
    publicPath: '/ui/assets',
    entryNames: '[name]-[hash]',
    loader: { '.woff2': 'file', '.svg': 'file' },
    plugins,
    bundle: true,
    splitting: true,
    minify: true,
    write: false,
    format: 'esm',
    target: 'es2024',
    logLevel: 'warning',
  });
  const assets = Object.fromEntries(
    outputFiles.map(({ path, contents }) => [basename(path), gzipSync(contents).toString('base64')]),
  );
  let page = await readFile(join(WEB, 'index.html'), 'utf8');
  for (const name of Object.keys(assets)) page = page.replace(`/${name.replace(/-\w+\./, '.')}"`, `/${name}"`);
  return { page, assets };
}
