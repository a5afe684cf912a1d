import { type Cancel, messageOf } from '../../base/index.ts';
import { type ChildProcess, spawn } from '../../os/index.ts';

/** `data` receives the output of a monitor, and `end` is called once if the monitor stops on its own. */
export interface FollowHandlers {
  readonly data: (chunk: Buffer) => void;
  readonly end: (reason: string) => void;
}

/** Starts a long-running command and returns a function that kills it. */
export type Follow = (command: readonly string[], handlers: FollowHandlers) => Cancel;

/**
 * Runs a command as a child process that is killed when this process exits for any reason. The child does not receive
 * interrupts from the terminal. A failure to start is reported as an exit, always asynchronously.
 */
export const followProcess: Follow = (command, { data, end }) => {
  let isCanceled = false;
  let child: ChildProcess | undefined;
  const notifyExit = (reason: string) => {
    if (!isCanceled) end(reason);
  };
  try {
    child = spawn('setpriv', ['--pdeathsig', 'KILL', ...command], {
      stdio: ['ignore', 'pipe', 'pipe'],
      detached: true,
    });
    listen(child, data, notifyExit);
  } catch (error) {
    // Node.js throws some spawn errors, such as ENOMEM, and emits the others.
    queueMicrotask(() => notifyExit(messageOf(error)));
  }
  return () => {
    isCanceled = true;
    if (child?.pid !== undefined) child.kill('SIGKILL');
  };
};

function listen(child: ChildProcess, data: (chunk: Buffer) => void, end: (reason: string) => void): void {
  let lastError = '';
  child.on('error', (error) => {
    lastError = error.message;
  });
  child.on('close', (code, signal) => end(lastError || `exited with ${code ?? signal}`));
  // The streams are missing if the process ran out of file descriptors.
  child.stdout?.on('data', data);
  child.stderr?.on('data', (chunk) => {
    lastError = String(chunk).trim();
  });
}
