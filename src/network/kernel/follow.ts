import { messageOf } from '../../base/index.ts';
import { type ChildProcess, spawn } from '../../os/index.ts';
import type { Follow } from './watch.ts';

/**
 * Runs it as a child that never outlives this process, however that ends; an interrupt from the terminal is for this one alone. One that can't be
 * started has ended, which is never told within this call.
 */
export const followProgram: Follow = (command, { data, end }) => {
  let isCancelled = false;
  let child: ChildProcess | undefined;
  const tell = (why: string) => {
    if (!isCancelled) end(why);
  };
  try {
    child = spawn('setpriv', ['--pdeathsig', 'KILL', ...command], {
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    });
    listen(child, data, tell);
  } catch (error) {
    // Node.js throws some failures, as that of a fork without memory, and emits the others.
    queueMicrotask(() => tell(messageOf(error)));
  }
  return () => {
    isCancelled = true;
    if (child?.pid !== undefined) child.kill('SIGKILL');
  };
};

function listen(child: ChildProcess, data: (chunk: Buffer) => void, end: (why: string) => void): void {
  let said = '';
  child.on('error', (error) => {
    said = error.message;
  });
  child.on('close', (code, signal) => end(said || `it ended with ${code ?? signal}`));
  // It has neither where no descriptor was left.
  child.stdout?.on('data', data);
  child.stderr?.on('data', (chunk) => {
    said = String(chunk).trim();
  });
}
