import { setTimeout as sleep } from 'node:timers/promises';
import { RucheError } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { commandOf } from '../../../model/index.ts';
import { printNote } from '../../shared/output.ts';

const POLL_MS = 500;

/**
 * Runs `start`. If the engine refuses it with a conflict, this waits while the container is paused, as it is during a backup of its
 * files, and then repeats it. The pause may have ended just after the refusal, so a container that is not paused gets one more attempt too.
 */
export async function onceUnpaused<T>(daemon: DaemonAddress, container: string, start: () => Promise<T>): Promise<T> {
  for (let mayRepeat = true; ; mayRepeat = await waitWhilePaused(daemon, container)) {
    try {
      return await start();
    } catch (error) {
      const isConflict = error instanceof RucheError && error.params.status === 409;
      if (!isConflict || !mayRepeat) throw error;
    }
  }
}

/** Returns whether the container was paused. */
async function waitWhilePaused(daemon: DaemonAddress, container: string): Promise<boolean> {
  const isPaused = async () => {
    const { State } = await fetchApi<{ State: { Paused: boolean } }>(daemon, `/containers/${container}/json`);
    return State.Paused;
  };
  if (!(await isPaused())) return false;
  const unpause = commandOf({ Kind: 'unpause-container', Container: container });
  printNote(`Waiting for ${container}, which is paused, as during a backup. If a user has paused it, run: ${unpause}`);
  while (await isPaused()) await sleep(POLL_MS);
  return true;
}
