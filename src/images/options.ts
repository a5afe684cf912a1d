import type { ContainerId } from '../model/index.ts';
import type { RunConfig } from './documents/image-config.ts';
import type { LoadProgress } from './operations/load.ts';
import type { RegistrySettings } from './registry/settings.ts';
import type { Timeouts } from './registry/transport.ts';
import type { ContentOptions } from './store/content.ts';

export interface ImagesOptions extends ContentOptions {
  readonly registries: RegistrySettings;
  /** Reports whether a container is running. The image of a running container cannot be removed, even with force. */
  readonly isRunning: (container: ContainerId) => boolean;
  /** Receives image events for `docker events`. */
  readonly onEvent?: (event: ImageEvent) => void;
  readonly timeouts?: Timeouts;
}

export interface ImageEvent {
  readonly action: 'pull' | 'push' | 'load' | 'save' | 'import' | 'tag' | 'untag' | 'delete';
  /** The image ID or name, as in Docker's event. */
  readonly actor: string;
  readonly name: string;
}

export interface LoadOptions {
  readonly platform?: string;
  readonly onProgress?: (progress: LoadProgress) => void;
  readonly signal: AbortSignal;
}

export interface ImportOptions {
  /** `name[:tag]`. If it is absent, the image is dangling. */
  readonly reference?: string;
  /** Dockerfile instructions, as in `docker import -c`. */
  readonly changes?: readonly string[];
  readonly message?: string;
  readonly platform?: string;
  readonly signal: AbortSignal;
}

export interface CommitOptions {
  /** The ID of an image that a container retains. */
  readonly baseId: string;
  /** An uncompressed layer archive. It is not read if the other options are invalid. */
  readonly layer: AsyncIterable<Uint8Array>;
  /** The configuration to which `changes` apply. */
  readonly run: RunConfig;
  /** Dockerfile instructions, as in `docker commit -c`. */
  readonly changes: readonly string[];
  /** `name[:tag]`. If it is absent, the image is dangling. */
  readonly reference?: string;
  readonly author?: string;
  readonly comment?: string;
  /** The command that the history shows for the layer. */
  readonly createdBy: string;
  readonly signal: AbortSignal;
}
