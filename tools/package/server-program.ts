import type { Plugin } from 'esbuild';
import { completionScripts } from '../../src/cli/other/completion.ts';
import { bundle } from '../bundle.ts';
import type { ServerProgram } from './archives.ts';
import { pinnedRuntime, readComponent, recordLibraries } from './components.ts';
import { formatManPage } from './man-page.ts';

/** Writes the bundle to `program`, and collects everything else that a package for servers needs from the sources. */
export async function bundleServerProgram(
  version: string,
  plugins: readonly Plugin[],
  program: string,
): Promise<ServerProgram> {
  const directories = new Set<string>();
  await bundle(program, [...plugins, recordLibraries(directories)]);
  return {
    version,
    program,
    libraries: [...directories].sort().map(readComponent),
    manPage: formatManPage(version),
    completionScripts,
    runtimes: { amd64: pinnedRuntime('linux', 'amd64'), arm64: pinnedRuntime('linux', 'arm64') },
  };
}
