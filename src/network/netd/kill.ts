import { readdir, readFile, readlink } from 'node:fs/promises';
import { type Clock, Unavailable } from '../../base/index.ts';
import { KEEPER } from './program.ts';

/** The kernel tells nobody when a process that is not its child has ended: it is asked. */
const POLL_MS = 10;
const MOST_POLLS = 500;

/** Ends all keepers of a socket, also one that does not answer there, or whose socket somebody removed. Resolves when what they held is free. */
export async function endKeepers(path: string, clock: Clock): Promise<void> {
  for (let polls = 0; ; polls++) {
    const found = await keepersOf(path);
    if (found.length === 0) return;
    if (polls === MOST_POLLS) throw new Unavailable('network-keeper-stays', { pid: found[0] });
    for (const pid of found) kill(pid);
    await new Promise<void>((resolve) => clock.after(POLL_MS, resolve));
  }
}

/** Processes that keep this socket. Walks all processes. */
export async function keepersOf(path: string): Promise<readonly number[]> {
  const found: number[] = [];
  for (const pid of await readdir('/proc')) {
    if (!/^\d+$/.test(pid)) continue;
    const words = (await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(goneIsNothing)).split('\0');
    // A container may call its processes what it likes.
    if (words[2] === KEEPER && words[3] === path && (await isBesideUs(pid))) found.push(Number(pid));
  }
  return found;
}

/** Whether a process is seen under the same number by itself: those in containers are not. */
async function isBesideUs(pid: string): Promise<boolean> {
  const [its, own] = await Promise.all(
    [pid, 'self'].map((one) => readlink(`/proc/${one}/ns/pid`).catch(goneIsNothing)),
  );
  return its === own;
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch (error) {
    goneIsNothing(error);
  }
}

/** Processes may go at any moment. */
function goneIsNothing(error: unknown): string {
  if (error instanceof Error && 'code' in error && ['ENOENT', 'ESRCH'].includes(String(error.code))) return '';
  throw error;
}
