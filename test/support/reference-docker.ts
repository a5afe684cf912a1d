// A current Docker as the reference of differential tests. The fast tier must not use this module.
import { existsSync } from 'node:fs';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import { succeedOnline } from './command.ts';
import { hasMicromamba, installFromConda } from './conda.ts';
import { type Dockerd, hasDockerd, startDockerd } from './dockerd.ts';
import type { NetworkNamespace } from './network-namespace.ts';
import { skipUnless } from './skip.ts';

/** The deadline for a hook that calls `startReferenceDocker`. The first call downloads about 130 MB. */
export const REFERENCE_DOCKER_TIMEOUT_MS = 900_000;
const CACHE_DIRECTORY = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'ruche', 'docker-trixie');

/** Keeps only the programs that run with Debian 12's C library. runc does not, so dockerd uses the machine's. */
const INSTALL_SCRIPT = `set -e
cd "$1"
if [ ! -e bin ]; then
  rm -rf --one-file-system root partial
  unshare --mount mmdebstrap --quiet --variant=extract --include=docker.io,docker-cli,docker-buildx trixie root
  mkdir partial
  mv root/usr/sbin/docker* root/usr/bin/docker root/usr/bin/containerd* root/usr/libexec/docker/cli-plugins/docker-buildx partial
  rm -rf --one-file-system root
  mv partial bin
fi
mkdir -p engine
ln -sfr bin/dockerd bin/docker-proxy bin/containerd* engine`;

/** Options for a test that calls `startReferenceDocker`. A test that runs Compose also needs `requiresMicromamba`. */
export const requiresReferenceDocker = skipUnless(
  hasDockerd && existsSync('/usr/bin/mmdebstrap'),
  'requires root, dockerd and mmdebstrap',
);

/** Unpacks the programs unless they are cached. Returns a directory for the search path that has the engine, but not the CLI. */
export async function installReferenceEngine(): Promise<string> {
  await mkdir(CACHE_DIRECTORY, { recursive: true });
  const install = [CACHE_DIRECTORY, 'sh', '-c', INSTALL_SCRIPT, 'sh', CACHE_DIRECTORY];
  await succeedOnline('flock', install, { timeoutMs: REFERENCE_DOCKER_TIMEOUT_MS });
  return join(CACHE_DIRECTORY, 'engine');
}

export interface ReferenceDocker {
  /** The caller stops it. */
  readonly dockerd: Dockerd;
  /** Makes `docker` the matching CLI with its plugins, and points it to this engine. */
  readonly env: Readonly<Record<string, string>>;
}

/**
 * Starts Debian 13's Docker Engine 26.1, and provides its CLI with buildx and, if micromamba is installed, Compose 5. The programs are
 * unpacked once into the user's cache directory. See `startDockerd` for the parameters.
 *
 * @example
 * const { dockerd, env } = await startReferenceDocker('compose');
 * await succeed('docker', ['compose', 'up', '--detach'], { env });
 */
export async function startReferenceDocker(name: string, network?: NetworkNamespace): Promise<ReferenceDocker> {
  await installReferenceEngine();
  const programs = join(CACHE_DIRECTORY, 'bin');
  const compose = hasMicromamba ? await installFromConda('docker-compose=5') : undefined;
  const bake = hasMicromamba ? await installFromConda('docker-buildx') : undefined;
  const dockerd = await startDockerd(name, network, { programs });
  const DOCKER_CONFIG = join(dockerd.directory, 'client');
  const plugins = join(DOCKER_CONFIG, 'cli-plugins');
  await mkdir(plugins, { recursive: true });
  const buildx = join(plugins, 'docker-buildx');
  if (bake === undefined) await symlink(join(programs, 'docker-buildx'), buildx);
  else await writeFile(buildx, buildxWrapper(programs, bake), { mode: 0o755 });
  if (compose !== undefined) await symlink(join(compose, 'bin/docker-compose'), join(plugins, 'docker-compose'));
  const PATH = [programs, process.env.PATH].join(delimiter);
  return {
    dockerd,
    env: { PATH, DOCKER_CONFIG, DOCKER_HOST: `unix://${dockerd.socket}`, DOCKER_CONTEXT: '', DOCKER_BUILDKIT: '1' },
  };
}

/** Compose builds with `buildx bake`, and it needs a later version than Debian's. conda-forge's is one, but it does not know its version. */
function buildxWrapper(programs: string, condaPrefix: string): string {
  return `#!/bin/sh
case " $* " in
  " docker-cli-plugin-metadata ") "${condaPrefix}/bin/docker-buildx" "$@" | sed s/v0.0.0+unknown/v0.34.0/ ;;
  *" bake "*) exec "${condaPrefix}/bin/docker-buildx" "$@" ;;
  *) exec "${programs}/docker-buildx" "$@" ;;
esac
`;
}
