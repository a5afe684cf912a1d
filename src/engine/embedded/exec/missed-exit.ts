import { readFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';

/** Most health checks have ended by then, and the others have time left before their timeout. */
const FIRST_DELAY_MS = 200;
const LAST_DELAY_MS = 60_000;

/**
 * Repeats SIGCHLD to a `runc exec` that has not reaped its process. runc 1.3.0 to 1.3.5, 1.4.0 and 1.4.1 wait forever if the process exits
 * before they have installed their signal handler. That happens only at the start, so the checks become ever rarer.
 *
 * @throws Once the process is gone, or `signal` aborts.
 */
export async function repeatMissedExit(pid: number, signal: AbortSignal): Promise<void> {
  for (let delayMs = FIRST_DELAY_MS; delayMs <= LAST_DELAY_MS; delayMs *= 2) {
    await delay(delayMs, undefined, { signal, ref: false });
    const stat = await readFile(`/proc/${pid}/stat`, 'utf8');
    const [state, parent] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    if (state === 'Z' && Number(parent) > 0) process.kill(Number(parent), 'SIGCHLD');
  }
}
