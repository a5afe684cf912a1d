import { messageOf } from '../../../base/index.ts';
import { HelperSupervisor, startHelperThread } from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';

/** One change of the file system. Steps of one order are carried out in turn; the first that fails ends the order. */
export type FileStep =
  | { readonly kind: 'directory'; readonly path: string; readonly mode: number }
  | { readonly kind: 'link'; readonly path: string; readonly target: string }
  /** A new file, not synced. */
  | { readonly kind: 'file'; readonly path: string; readonly text: string; readonly mode: number }
  /**
   * As `replaceFile`: after any crash there is the old content or the new. With `syncsName` the new one is durable when the step is
   * done; without, it stands after any end of the daemon, and an end of the machine may bring the old one back.
   */
  | { readonly kind: 'replace'; readonly path: string; readonly text: string; readonly syncsName: boolean }
  /** A file of an archive in the place of any other, or of a link; fails where a directory is. Its path is latin1, one character per byte. */
  | {
      readonly kind: 'put';
      readonly path: string;
      readonly content: Uint8Array;
      readonly mode: number;
      readonly uid: number;
      readonly gid: number;
      /** Seconds since 1970. */
      readonly modifiedAt: number;
    }
  /** What is not there is renamed already. */
  | { readonly kind: 'rename'; readonly path: string; readonly to: string }
  /** What is not there is removed already. */
  | { readonly kind: 'remove-file'; readonly path: string }
  /** With all that is in it, if it is there. */
  | { readonly kind: 'remove-directory'; readonly path: string }
  /** Makes the names in a directory durable, for all orders together that ask meanwhile. */
  | { readonly kind: 'sync'; readonly path: string };

/** Describes the step that failed. */
export interface FileFailure {
  readonly message: string;
  /** The system's error code, such as `ENOSPC`. */
  readonly code: string | undefined;
  readonly path: string;
}

/**
 * Carries out changes of the file system on a thread of its own. A container takes about sixty from its making to its start; each
 * through a promise of its own cost the daemon's thread more than everything else that it does for a container, and made at once
 * they would hold it up for as long as a busy disk takes. A thread that ended is replaced by the next order.
 */
export class FileWorker {
  readonly #helper = new HelperSupervisor<readonly FileStep[], FileFailure | undefined>('file-worker', () =>
    startHelperThread('file-worker', { env: {} }),
  );

  /** Performs the steps in order. Rejects at the first failure, and does not undo the steps before it. */
  async perform(steps: readonly FileStep[]): Promise<void> {
    // A daemon that has nothing to recover at startup does not need the thread yet.
    if (steps.length === 0) return;
    const failure = await this.#helper.call(steps).catch((cause: unknown) => {
      throw embeddedError('engine-tool-failed', { tool: 'the file worker', why: messageOf(cause) });
    });
    if (failure !== undefined)
      throw embeddedError('engine-files-failed', {
        path: failure.path,
        why: failure.message,
        systemCode: failure.code,
      });
  }

  /** Stops the thread. Pending requests are rejected. */
  close(): Promise<void> {
    return this.#helper.close();
  }
}
