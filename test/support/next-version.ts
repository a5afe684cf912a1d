import { readFile } from 'node:fs/promises';
import type { Plugin } from 'esbuild';
import { version } from '../../src/cli/shared/version.ts';
import { featureLevels, releaseOfLevel } from '../../src/model/index.ts';
import { bundle } from '../../tools/bundle.ts';

/** The version string of the simulated next release. */
export const NEXT_VERSION = `${version}-later`;

/** A replacement of text in a source file. */
export interface SourceChange {
  readonly file: RegExp;
  readonly from: string;
  readonly to: string;
}

/** Bundles a simulated next release, which supports the current feature level and one more. */
export function bundleNextVersion(outfile: string): Promise<void> {
  const { NewestLevel } = featureLevels;
  const from = `NewestLevel: LEVEL_${releaseOfLevel[NewestLevel].replace('.', '_')}`;
  const to = `NewestLevel: ${NewestLevel + 1}`;
  return bundleWithChanges(outfile, [{ file: /\/feature-level\.ts$/, from, to }]);
}

/** Bundles the current sources as `NEXT_VERSION`, with at most one change in each file. Throws if one does not apply. */
export async function bundleWithChanges(outfile: string, sourceChanges: readonly SourceChange[]): Promise<void> {
  const changes = [
    { file: /\/package\.json$/, from: `"version": "${version}"`, to: `"version": "${NEXT_VERSION}"` },
    ...sourceChanges,
  ];
  const changed = new Set<string>();
  const plugin: Plugin = {
    name: 'next version',
    setup: (build) => {
      for (const { file, from, to } of changes)
        build.onLoad({ filter: file }, async ({ path }) => {
          const text = await readFile(path, 'utf8');
          if (text.includes(from)) changed.add(from);
          return { contents: text.replace(from, to), loader: path.endsWith('.json') ? 'json' : 'ts' };
        });
    },
  };
  await bundle(outfile, [plugin]);
  for (const { from } of changes)
    if (!changed.has(from)) throw new Error(`failed to patch the next version: ${from} was not found in the source`);
}
