import { readFile } from 'node:fs/promises';
import type { Plugin } from 'esbuild';
import { vi } from 'vitest';
import { version } from '../../src/cli/version.ts';
import { featureLevels } from '../../src/model/index.ts';
import { bundle } from '../../tools/bundle.ts';

/** What the version after this one calls itself. */
export const LATER_VERSION = `${version}-later`;

/** Bundles the version that will follow this one: it knows one feature level more, and still that of this one. */
export async function bundleLaterVersion(outfile: string): Promise<void> {
  const { NewestLevel } = featureLevels;
  const changes = [
    { file: /\/package\.json$/, loader: 'json', from: `"version": "${version}"`, to: `"version": "${LATER_VERSION}"` },
    {
      file: /\/feature-level\.ts$/,
      loader: 'ts',
      from: `NewestLevel: ${NewestLevel} } as const`,
      to: `NewestLevel: ${NewestLevel + 1} } as const`,
    },
  ] as const;
  const changed = new Set<string>();
  const plugin: Plugin = {
    name: 'later version',
    setup: (build) => {
      for (const { file, loader, from, to } of changes)
        build.onLoad({ filter: file }, async ({ path }) => {
          const text = await readFile(path, 'utf8');
          if (text.includes(from)) changed.add(from);
          return { contents: text.replace(from, to), loader };
        });
    },
  };
  // esbuild is written in Go too, and needs more memory than the programs for which the tests set a limit.
  vi.stubEnv('GOMEMLIMIT', '1GiB');
  await bundle(outfile, [plugin]).finally(() => vi.unstubAllEnvs());
  for (const { from } of changes) if (!changed.has(from)) throw new Error(`nothing to change: ${from}`);
}
