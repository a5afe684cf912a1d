import { join } from 'node:path';
import { requireResponsivePath, runTask, type TaskOptions, type TaskOutput } from '../../os/index.ts';

const STALL_TIMEOUT_MS = 60_000;

export type DirectoryOperation =
  | { readonly kind: 'list' | 'write' | 'read' | 'remove'; readonly path: string }
  | { readonly kind: 'rename'; readonly path: string; readonly to: string };

/**
 * The directory of scheduled backups. It is often on a file server, so only helper processes access it. If it hangs, the methods throw
 * `path-unresponsive` or `helper-task-stalled`.
 */
export class BackupDirectory {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /** Creates the directory if necessary, and returns the names of its files. */
  async list(signal: AbortSignal): Promise<string[]> {
    const outputs = await Array.fromAsync(this.#run({ kind: 'list', path: this.#path }, { signal }));
    return outputs.flatMap((output) => (output.kind === 'value' ? [output.value] : []));
  }

  /** Replaces a file with one that has mode 0600, and syncs it. */
  async write(name: string, input: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
    await Array.fromAsync(this.#run({ kind: 'write', path: join(this.#path, name) }, { input, signal }));
  }

  async *read(name: string, signal: AbortSignal): AsyncGenerator<Buffer> {
    for await (const output of this.#run({ kind: 'read', path: join(this.#path, name) }, { signal }))
      if (output.kind === 'data') yield output.bytes;
  }

  /** Renames a file and syncs the directory. */
  async rename(from: string, to: string): Promise<void> {
    await Array.fromAsync(this.#run({ kind: 'rename', path: join(this.#path, from), to: join(this.#path, to) }));
  }

  /** Removes a file if it exists. */
  async remove(name: string): Promise<void> {
    await Array.fromAsync(this.#run({ kind: 'remove', path: join(this.#path, name) }));
  }

  async *#run(
    operation: DirectoryOperation,
    options: Pick<TaskOptions, 'input' | 'signal'> = {},
  ): AsyncGenerator<TaskOutput<string>> {
    // A blocked helper may be unable to exit, and it needs far more memory than this check.
    await requireResponsivePath(this.#path);
    const settings = { what: `accessing ${operation.path}`, env: {}, stallTimeoutMs: STALL_TIMEOUT_MS };
    yield* runTask<string>('backup-directory', operation, { ...options, ...settings });
  }
}
