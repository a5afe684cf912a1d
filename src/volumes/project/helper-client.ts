/**
 * Starts the helper process that reads and writes the volume of a project directory, which is a directory of a Compose
 * project that a service mounts.
 *
 * Containers can change that volume, so the helper runs in a jail that has nothing else. A conflict is a file that the
 * application has written, and that a new version of the project would overwrite.
 */
import { Semaphore } from '../../base/index.ts';
import { batched, runTask, TOOL_ENVIRONMENT } from '../../os/index.ts';
import { jailOf } from '../host/archive.ts';
import type { FileChange } from './changes.ts';
import type { AccessRequest, MergeRequest } from './merge.ts';

const STALL_TIMEOUT_MS = 120_000;
/** The most helper processes at once. Each takes about 50 MB. */
const MAX_CONCURRENT_HELPERS = 8;

export interface BindRequest {
  readonly directory: string;
  readonly subpath: string;
  /** The mount point to create on the host. */
  readonly target: string;
}

/** `directory` is that of a volume on the host. */
export type HelperRequest = { readonly directory: string } & (
  | { readonly operation: 'compare'; readonly changes: readonly FileChange[] }
  | ({ readonly operation: 'merge' } & MergeRequest)
  | ({ readonly operation: 'grant' } & AccessRequest)
  | ({ readonly operation: 'bind' } & BindRequest)
);

const helpers = new Semaphore(MAX_CONCURRENT_HELPERS);

/**
 * Runs one request, and returns the conflicts that `compare` has found. Only `bind` runs outside of the jail, because
 * its mount must appear on the host.
 */
export async function runHelper(
  request: HelperRequest,
  signal: AbortSignal,
  input?: AsyncIterable<Uint8Array>,
): Promise<string[]> {
  const { operation, directory } = request;
  const output = runTask<string[]>('project-files', request, {
    what: "preparing the project's files",
    ...(operation !== 'bind' && { jail: jailOf(directory, operation === 'compare') }),
    env: TOOL_ENVIRONMENT,
    stallTimeoutMs: STALL_TIMEOUT_MS,
    input: input && batched(input, performance),
    signal,
  });
  const items = await helpers.run(() => Array.fromAsync(output), signal);
  return items.flatMap((item) => (item.kind === 'value' ? item.value : []));
}
