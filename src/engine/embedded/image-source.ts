import type { ContainerId } from '../../model/index.ts';
import type { PullOptions } from '../interface/engine.ts';

/** The runtime defaults in an OCI image configuration. An absent field and an empty field are equivalent. */
export interface ImageRunConfig {
  readonly Env?: readonly string[];
  readonly Cmd?: readonly string[];
  readonly Entrypoint?: readonly string[];
  readonly User?: string;
  readonly WorkingDir?: string;
  readonly Volumes?: Readonly<Record<string, unknown>>;
  readonly StopSignal?: string;
  /** The shell that runs `CMD-SHELL` health checks. Defaults to `/bin/sh -c`. */
  readonly Shell?: readonly string[];
  readonly Labels?: Readonly<Record<string, string>>;
  /** Durations are in nanoseconds. */
  readonly Healthcheck?: {
    readonly Test?: readonly string[];
    readonly Interval?: number;
    readonly Timeout?: number;
    readonly StartPeriod?: number;
    readonly StartInterval?: number;
    readonly Retries?: number;
  };
  readonly ExposedPorts?: Readonly<Record<string, unknown>>;
}

/** A local image from which containers can be created. */
export interface ResolvedImage {
  /** The `sha256:…` digest of the image configuration. */
  readonly id: string;
  readonly repoDigests: readonly string[];
  readonly config: ImageRunConfig;
  /** Absolute paths of the immutable, unpacked layers, topmost first. Whiteouts are 0:0 devices, as in overlayfs. */
  readonly layers: readonly string[];
}

/** The source of images for the embedded engine. `images/` implements it. */
export interface ImageSource {
  /** Looks up a local image by name, digest, ID or unique ID prefix. Returns `undefined` if there is none. */
  resolve(reference: string): Promise<ResolvedImage | undefined>;
  /** Pulls an image. Rejects with the same errors as `Engine.pullImage`. */
  pull(reference: string, options: PullOptions): Promise<ResolvedImage>;
  /**
   * Keeps the image's layers on disk until `release`, even if the image is removed. Returns false if the image no
   * longer exists.
   *
   * References exist only in memory. At startup, the engine retains the image of every container again before any image
   * is removed.
   */
  retain(imageId: string, containerId: ContainerId): boolean;
  /** Drops the container's image reference, if it has one. */
  release(containerId: ContainerId): void;
}
