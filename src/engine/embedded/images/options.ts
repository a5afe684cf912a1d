import type { Clock } from '../../../base/index.ts';
import type { ContainerId } from '../../../model/index.ts';
import type { LayerLimits } from './layers/limits.ts';
import type { LoadProgress } from './operations/load.ts';
import type { RegistrySettings } from './registry/settings.ts';
import type { Timeouts } from './registry/transport.ts';
import type { ImageLog } from './store/content.ts';

export interface ImagesOptions {
  /** The store's own directory, made when absent; closed to all but its owner. */
  readonly directory: string;
  /** A name of this daemon's own among those of the machine that share the directory; absent where it has it for itself. */
  readonly sharedAs?: string;
  readonly registries: RegistrySettings;
  readonly clock: Clock;
  readonly log: ImageLog;
  /** Whether a container that holds an image runs: its image can't be removed, not even by force. */
  readonly isRunning: (container: ContainerId) => boolean;
  /** Told of what `docker events` shows. */
  readonly onEvent?: (event: ImageEvent) => void;
  readonly limits?: LayerLimits;
  readonly timeouts?: Timeouts;
}

export interface ImageEvent {
  readonly action: 'pull' | 'load' | 'save' | 'import' | 'tag' | 'untag' | 'delete';
  /** Id or name, as Docker's event has it. */
  readonly actor: string;
  readonly name: string;
}

export interface LoadOptions {
  readonly platform?: string;
  readonly onProgress?: (progress: LoadProgress) => void;
  readonly signal: AbortSignal;
}

export interface ImportOptions {
  /** `name[:tag]`; without it the image is dangling. */
  readonly reference?: string;
  /** Dockerfile instructions, as `docker import -c`. */
  readonly changes?: readonly string[];
  readonly message?: string;
  readonly platform?: string;
  readonly signal: AbortSignal;
}
