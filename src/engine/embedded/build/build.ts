import type { Semaphore } from '../../../base/index.ts';
import type { BuildStore, Images } from '../../../images/index.ts';
import type { BuildLimits } from '../../build-limits.ts';
import type { EngineContext } from '../context.ts';
import type { BuildCache } from './cache.ts';
import type { BuildOptions } from './options.ts';
import type { BuildSecrets } from './secrets.ts';

/** What the steps of one build share. */
export interface Build {
  /** The directory for temporary files. It is on the same file system as the cache. */
  readonly directory: string;
  readonly options: BuildOptions;
  readonly limits: BuildLimits;
  readonly secrets: BuildSecrets;
  readonly signal: AbortSignal;
  readonly engine: EngineContext;
  readonly images: Images;
  readonly store: BuildStore;
  readonly cache: BuildCache;
  /** Serializes the steps that have an exclusive cache mount among the builds of a stack. */
  readonly mountLock: Semaphore;
  /** Notes whether the disk is almost full, so that a build that fails for this reason is repeated. */
  readonly checkDisk: () => Promise<void>;
  /** Sends output to the client, and resolves when the client has read it. */
  readonly write: (text: string) => Promise<void>;
}
