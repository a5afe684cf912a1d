import { importBusybox } from './busybox.ts';
import { Daemon, type DaemonOptions } from './daemon.ts';
import { type Dockerd, startDockerd } from './dockerd.ts';

/** A daemon on one of the engines, with busybox imported. */
export interface DaemonFixture {
  readonly daemon: Daemon;
  readonly dockerd: Dockerd | undefined;
  dispose(): Promise<void>;
}

export type EngineKind = 'embedded' | 'docker';
export const engineKinds: readonly EngineKind[] = ['embedded', 'docker'];

/**
 * Starts a daemon on `engine`, with a private dockerd for `docker`. If a step fails, everything started so far is
 * cleaned up, including the network namespace.
 */
export async function createDaemonFixture(
  engine: EngineKind,
  options: Partial<DaemonOptions> = {},
  dockerdOptions?: Parameters<typeof startDockerd>[2],
): Promise<DaemonFixture> {
  const dockerd = engine === 'docker' ? await startDockerd('e2e', options.network, dockerdOptions) : undefined;
  try {
    const docker = dockerd === undefined ? {} : { dockerSocket: dockerd.socket };
    const daemon = await Daemon.start({ engine, ...docker, ...options });
    try {
      await importBusybox(daemon, 'alpine:latest');
    } catch (error) {
      await daemon.dispose();
      throw error;
    }
    return {
      daemon,
      dockerd,
      dispose: async () => {
        // A test that timed out may have left dockerd suspended.
        dockerd?.resume();
        try {
          await daemon.dispose();
        } finally {
          await dockerd?.stop();
          await options.network?.dispose();
        }
      },
    };
  } catch (error) {
    await dockerd?.stop();
    await options.network?.dispose();
    throw error;
  }
}

/** Returns a command that runs until SIGTERM, then prints `stopping` and exits with `status`. */
export const runUntilStopped = (status = 0): string[] => [
  'sh',
  '-c',
  `trap "echo stopping; exit ${status}" TERM; echo started; sleep 86400 & wait`,
];
