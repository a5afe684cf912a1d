import { once } from 'node:events';
import { spawn } from './exec.ts';

/** Only this process has the other end of the shell's input, so `read` returns when this process is gone. */
const GUARD_SCRIPT = 'read -r _; exec "$@"';

/**
 * Arranges for a program to run when this process ends for any reason, including SIGKILL. Use it to undo a temporary change that
 * would otherwise last until the next start. A waiting shell is the only cost.
 *
 * @returns A function that cancels the arrangement.
 */
export async function runOnExit(command: readonly string[], env: NodeJS.ProcessEnv): Promise<() => void> {
  // Its own session keeps the shell from receiving a signal for this process's group.
  const guard = spawn('/bin/sh', ['-c', GUARD_SCRIPT, 'ruche-exit-guard', ...command], {
    env,
    cwd: '/',
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
  });
  await once(guard, 'spawn');
  guard.unref();
  return () => void guard.kill('SIGKILL');
}
