import type { PullCredentials } from '../model/index.ts';

/** One line of the Engine API's image pull progress stream. */
export interface PullProgress {
  readonly id?: string;
  readonly status: string;
  readonly progressDetail?: { readonly current?: number; readonly total?: number };
}

export interface PullOptions {
  readonly credentials?: PullCredentials;
  readonly onProgress?: (progress: PullProgress) => void;
  readonly signal: AbortSignal;
}
