import { messageOf } from '../../../base/index.ts';
import type { FileOwner } from '../../../model/index.ts';
import { HelperSupervisor, osError, startHelperThread } from '../../../os/index.ts';

/** The thread takes 7 MB, which a node needs only while its containers change. */
const IDLE_MS = 30_000;

/** One file system operation. The steps of a request run in order, and the first failure ends the request. */
export type FileStep =
  /** Creates a directory. With `owner`, it also gets exactly that mode, whatever the umask is. */
  | { readonly kind: 'directory'; readonly path: string; readonly mode: number; readonly owner?: FileOwner }
  | { readonly kind: 'link'; readonly path: string; readonly target: string }
  /** Writes a file without syncing it. */
  | { readonly kind: 'file'; readonly path: string; readonly text: string; readonly mode: number }
  /**
   * Replaces a file atomically, like `replaceFile`. With `syncDirectory`, the new content is durable when the step
   * completes. Without it, the content survives a daemon crash, but a host crash may restore the old content.
   */
  | { readonly kind: 'replace'; readonly path: string; readonly text: string; readonly syncDirectory: boolean }
  /** Renames a path. Succeeds if the source does not exist. */
  | { readonly kind: 'rename'; readonly path: string; readonly to: string }
  /** Removes a file. Succeeds if it does not exist. */
  | { readonly kind: 'remove-file'; readonly path: string }
  /** Removes a directory recursively. Succeeds if it does not exist. */
  | { readonly kind: 'remove-directory'; readonly path: string }
  /** Syncs a directory. Concurrent requests share one fsync. */
  | { readonly kind: 'sync'; readonly path: string };

/** Describes the step that failed. */
export interface FileFailure {
  readonly message: string;
  /** The system's error code, such as `ENOSPC`. */
  readonly code: string | undefined;
  readonly path: string;
}

/**
 * Performs file system operations on a separate thread. If the thread exits, the next request starts a new one.
 *
 * Creating and starting a container takes about sixty operations. With one promise each, they cost the main thread more
 * than all other work for the container. Synchronous calls would block it while the disk is busy.
 */
export class FileWorker {
  readonly #helper = new HelperSupervisor<readonly FileStep[], FileFailure | undefined>(
    'file-worker',
    () => startHelperThread('file-worker', { env: {}, resourceLimits: { maxYoungGenerationSizeMb: 1 } }),
    IDLE_MS,
  );

  /** Performs the steps in order. Rejects at the first failure, and does not undo the steps before it. */
  async perform(steps: readonly FileStep[]): Promise<void> {
    // A daemon that has nothing to recover at startup does not need the thread yet.
    if (steps.length === 0) return;
    const failure = await this.#helper.call(steps).catch((cause: unknown) => {
      throw osError('engine-tool-failed', { tool: 'the file worker', reason: messageOf(cause) });
    });
    if (failure !== undefined)
      throw osError('engine-files-failed', {
        path: failure.path,
        reason: failure.message,
        systemCode: failure.code,
      });
  }

  /** Stops the thread. Pending requests are rejected. */
  close(): Promise<void> {
    return this.#helper.close();
  }
}
