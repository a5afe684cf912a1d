import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ALLOCATOR_ENVIRONMENT } from '../../src/os/index.ts';
import { importImages } from '../../test/support/busybox.ts';
import { succeed } from '../../test/support/command.ts';
import { installReferenceEngine } from '../../test/support/reference-docker.ts';
import { Client } from '../lifecycle/client.ts';
import { HOST_PATH, type Host } from './hosts.ts';
import type { TaskRuntime } from './runtimes.ts';
import { IMAGE } from './system.ts';

/** Starts a daemon that serves the Engine API and has the workload's image. Returns the path of its socket. */
export type StartDaemon = (host: Host, signal: AbortSignal) => Promise<string>;

/** Starts Docker Engine 26 with its default settings. */
export const startDockerd: StartDaemon = async (host, signal) => {
  const socket = join(host.directory, 'docker.sock');
  const configuration = join(host.directory, 'docker.json');
  const settings = { 'data-root': join(host.directory, 'docker'), hosts: [`unix://${socket}`] };
  writeFileSync(configuration, JSON.stringify(settings));
  const programs = await installReferenceEngine();
  host.start('dockerd', ['env', `PATH=${programs}:${HOST_PATH}`, 'dockerd', '--config-file', configuration]);
  await waitForApi(host, socket, signal);
  await importImages({ socket }, { [IMAGE]: [] });
  return socket;
};

/**
 * @param program The command that runs Ruche, without arguments.
 * @param runtime The runtime of the embedded engine. Without one, Ruche uses a Docker Engine.
 */
export function rucheDaemon(program: readonly string[], runtime: TaskRuntime | undefined): StartDaemon {
  return async (host, signal) => {
    const socket = join(host.directory, 'ruche.sock');
    const configuration = join(host.directory, 'ruche.json');
    const engine =
      runtime === undefined
        ? { engine: 'docker', dockerSocket: await startDockerd(host, signal) }
        : { taskRuntime: runtime.name };
    const settings = { group: 'root', socket, stateDirectory: join(host.directory, 'ruche'), ...engine };
    writeFileSync(configuration, JSON.stringify(settings));
    // The systemd unit sets these variables.
    const variables = Object.entries(ALLOCATOR_ENVIRONMENT).map(([name, value]) => `${name}=${value}`);
    host.start('ruche', [
      ...(runtime?.prefix ?? []),
      'env',
      ...variables,
      ...program,
      'daemon',
      '--config',
      configuration,
    ]);
    await waitForApi(host, socket, signal);
    if (runtime !== undefined) await importImages({ socket }, { [IMAGE]: [] });
    return socket;
  };
}

/** Sends an image of over 100 MB to the host, through Ruche if it runs there. */
export async function importLargeImage(host: Host): Promise<void> {
  const archive = join(host.directory, 'image.tar');
  await succeed('tar', ['--create', '--file', archive, process.execPath]);
  const socket = ['ruche.sock', 'docker.sock'].map((name) => join(host.directory, name)).find(existsSync);
  await succeed('docker', ['--host', `unix://${socket}`, 'import', archive, 'large:compare']);
}

async function waitForApi(host: Host, socket: string, signal: AbortSignal): Promise<void> {
  const client = new Client(socket, signal);
  try {
    await client.waitFor(`${socket} responds`, async () => {
      host.assertRunning();
      // The request fails until the daemon has created its socket.
      return (await client.status('GET', '/_ping').catch(() => 0)) === 200;
    });
  } finally {
    client.close();
  }
}
