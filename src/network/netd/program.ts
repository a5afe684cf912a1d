import { type ChildProcess, spawn } from 'node:child_process';
import type { Program } from './protocol.ts';

/** Tells keepers from other processes of Node.js, in the list of processes as well. */
export const KEEPER = 'ruche-keeper';

/**
 * Starts a keeper on its own: it belongs to no session, holds no directory and no output open, and knows nothing of who started it. It says
 * `ready` over the channel that it has to it.
 */
export function startKeeper({ node, file, text, id }: Program, path: string): ChildProcess {
  const child = spawn(node, [file, KEEPER, path, id], {
    cwd: '/',
    env: {},
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore', 'ipc'],
  });
  // One that ends before it has read all is told of by its end.
  child.stdin?.on('error', () => undefined);
  child.stdin?.end(text);
  return child;
}

/** Resolves when a keeper that was started can be asked; rejects when it ended, or could not be started. */
export function untilReady(child: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    child.once('message', () => resolve());
    child.once('error', reject);
    child.once('exit', (code, signal) => reject(new Error(`the keeper ended with ${code ?? signal}`)));
  });
}
