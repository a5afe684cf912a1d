import { existsSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { delimiter, join, resolve } from 'node:path';
import { messageOf, unreachable } from '../../src/base/index.ts';
import { run, succeed } from '../../test/support/command.ts';
import { hasMicromamba, installFromConda } from '../../test/support/conda.ts';
import { installReferenceEngine, requiresReferenceDocker } from '../../test/support/reference-docker.ts';
import { whyRuncIsUnavailable } from '../../tools/package/runc.ts';
import { rucheDaemon, startDockerd } from './daemons.ts';
import { NomadCluster } from './nomad-cluster.ts';
import type { SystemId } from './results.ts';
import { describeRuntime, installRuntimes, type TaskRuntime } from './runtimes.ts';
import { SwarmCluster } from './swarm-cluster.ts';
import type { System } from './system.ts';

/** The reason why a system cannot run on this machine. */
export interface MissingSystem {
  readonly reason: string;
}

/**
 * Finds, builds or installs a system.
 *
 * @param directory A temporary directory that exists until the end of the run.
 */
export async function findSystem(
  id: SystemId,
  directory: string,
  runtimeName: TaskRuntime['name'] | undefined,
): Promise<System | MissingSystem> {
  if (id !== 'ruche' && requiresReferenceDocker.skip) return { reason: 'dockerd or mmdebstrap is not installed' };
  const obstacle = id === 'ruche' ? whyRuncIsUnavailable(process.arch === 'x64' ? 'amd64' : 'arm64') : undefined;
  if (obstacle !== undefined) return { reason: `the runc of its packages is not available, because ${obstacle}` };
  switch (id) {
    case 'ruche':
    case 'ruche-docker': {
      const { program, version } = await buildRuche(directory);
      const runtime = id === 'ruche' ? await installRuntimes(directory, runtimeName) : undefined;
      const startDaemon = rucheDaemon(program, runtime);
      return {
        version: `${version} with ${runtime?.description ?? `Docker ${await dockerVersion()}`}`,
        start: (options) => SwarmCluster.start(options, startDaemon),
      };
    }
    case 'swarm':
      return {
        version: `${await dockerVersion()} with ${await describeRuntime('runc')}`,
        start: (options) => SwarmCluster.start(options, startDockerd),
      };
    case 'nomad': {
      const program = await findNomad();
      if (typeof program !== 'string') return program;
      return {
        version: `${await versionOf(program)} with Docker ${await dockerVersion()}`,
        start: (options) => NomadCluster.start(options, program),
      };
    }
    default:
      return unreachable(id);
  }
}

async function buildRuche(directory: string): Promise<{ program: readonly string[]; version: string }> {
  await succeed(process.execPath, ['tools/build.ts', '--if-changed']);
  // Ruche runs on a copy of Node.js. If it shared that file with the benchmark, its memory use would look lower.
  const node = join(directory, 'node');
  await copyFile(process.execPath, node);
  const bundle = resolve('dist/ruche.mjs');
  const version = await versionOf(node, bundle);
  const commit = existsSync('.git') ? await run('git', ['rev-parse', '--short', 'HEAD']) : undefined;
  return { program: [node, bundle], version: commit?.status === 0 ? `${version} (${commit.stdout.trim()})` : version };
}

async function findNomad(): Promise<string | MissingSystem> {
  const candidates = (process.env.PATH ?? '').split(delimiter).map((directory) => resolve(directory, 'nomad'));
  const installed = candidates.find((path) => existsSync(path));
  if (installed !== undefined) return installed;
  if (!hasMicromamba) return { reason: 'neither nomad nor micromamba is on PATH' };
  try {
    return join(await installFromConda('nomad=1'), 'bin/nomad');
  } catch (error) {
    return { reason: `the installation from conda-forge failed: ${messageOf(error)}` };
  }
}

async function dockerVersion(): Promise<string> {
  return versionOf(join(await installReferenceEngine(), 'dockerd'));
}

async function versionOf(program: string, ...args: readonly string[]): Promise<string> {
  const output = await succeed(program, [...args, '--version'], { env: { CHECKPOINT_DISABLE: '1' } });
  const version = /\d+\.\d+\.\d+(-dev)?/.exec(output)?.[0];
  if (version === undefined) throw new Error(`${program} --version printed no version: ${output}`);
  return version;
}
