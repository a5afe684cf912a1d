import { setTimeout as sleep } from 'node:timers/promises';
import { RucheError } from '../base/index.ts';
import { commandOf } from '../model/index.ts';
import { printNote } from './output.ts';

/** Each attempt is a request to the container's node, and an entry in the audit log. */
const RETRY_MS = 1_000;

/** Repeats `start` for as long as the engine refuses it because the container is paused, as it is during a backup of its files. */
export async function onceUnpaused<T>(container: string, start: () => Promise<T>): Promise<T> {
  for (let attempt = 0; ; attempt++) {
    try {
      return await start();
    } catch (error) {
      if (!isPauseConflict(error)) throw error;
    }
    if (attempt === 0) {
      const unpause = commandOf({ Kind: 'unpause-container', Container: container });
      printNote(
        `Waiting for ${container}, which is paused, as during a backup. If a user has paused it, run: ${unpause}`,
      );
    }
    await sleep(RETRY_MS);
  }
}

/** The Engine API has no error codes, and its status 409 also stands for a container that has stopped. */
function isPauseConflict(error: unknown): boolean {
  return error instanceof RucheError && error.params.status === 409 && / is paused\b/.test(error.message);
}
