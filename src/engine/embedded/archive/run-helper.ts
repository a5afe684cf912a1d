import { Semaphore } from '../../../base/index.ts';
import { runTask, type TaskOptions, type TaskOutput, TOOL_ENVIRONMENT } from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';
import type { FileInfo, Operation, TreeDescription } from './helper/protocol.ts';

/** A file system that does not respond for this long is considered to hang. */
const STALL_TIMEOUT_MS = 60_000;
/** Each helper needs about 50 MB of memory. Further requests wait. */
const MAX_HELPERS = 32;
/** A waiting request may hold the lock of a stopped container, so it does not wait forever. */
const WAIT_TIMEOUT_MS = 60_000;

const helperSlots = new Semaphore(MAX_HELPERS);

/** A tree, and the jail in which the helper finds it. */
export interface ConfinedTree extends Required<Pick<TaskOptions, 'jail'>>, Pick<TaskOptions, 'cwd' | 'inheritFds'> {
  readonly tree: TreeDescription;
}

/** Runs an operation in a new archive helper, and yields its output. See `runTask` for the errors. */
export async function* runArchiveHelper(
  { tree, ...confinement }: ConfinedTree,
  operation: Operation,
  options: Pick<TaskOptions, 'input' | 'signal'> = {},
): AsyncGenerator<TaskOutput<FileInfo>> {
  const waitTimeout = AbortSignal.timeout(WAIT_TIMEOUT_MS);
  const waiting = options.signal === undefined ? waitTimeout : AbortSignal.any([waitTimeout, options.signal]);
  const release = await acquire(helperSlots, waiting).catch((cause: unknown) => {
    throw waitTimeout.aborted ? embeddedError('container-copies-busy', { limit: MAX_HELPERS }) : cause;
  });
  try {
    const settings = {
      what: `accessing the files of ${tree.name}`,
      env: TOOL_ENVIRONMENT,
      stallTimeoutMs: STALL_TIMEOUT_MS,
    };
    yield* runTask<FileInfo>('archive', { tree, operation }, { ...confinement, ...options, ...settings });
  } finally {
    release();
  }
}

/** Takes a permit, and resolves with a function that returns it. */
export function acquire(semaphore: Semaphore, signal?: AbortSignal): Promise<() => void> {
  return new Promise((onAcquired, onAborted) => {
    semaphore.run(() => new Promise<void>((release) => onAcquired(release)), signal).catch(onAborted);
  });
}
