import { describeExit, ExecError, exec, execOutput } from './exec.ts';

// Node.js has no flock(2), so these functions run flock(1) on an inherited descriptor. The lock belongs to the open file. It outlives
// the child and is released when this process closes the file or dies.

/** The descriptor of the file in the child. */
const CHILD_FD = '3';

/** The exit code of `flock -n` when another process holds the lock. */
const CONFLICT_CODE = 1;

/** Takes an exclusive lock on an open file or directory. Returns false if another process holds it. */
export async function tryLock(fd: number): Promise<boolean> {
  const result = await exec('flock', ['-x', '-n', CHILD_FD], { inheritFds: [fd] });
  if (result.code === 0) return true;
  if (result.code === CONFLICT_CODE && result.stderr === '') return false;
  throw new ExecError(['flock'], describeExit(result));
}

/** Waits for an exclusive lock on an open file or directory. */
export async function waitForLock(fd: number, signal?: AbortSignal): Promise<void> {
  await execOutput('flock', ['-x', CHILD_FD], { inheritFds: [fd], signal });
}
