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
  /** Paths at which a layer has a file that may not work in a user namespace, topmost layer first. */
  readonly caveatPaths?: readonly string[];
}

/** The local image that has a certain name. The times are in RFC 3339 format, and undefined if they are unknown. */
export interface NamedImage extends Pick<ResolvedImage, 'id' | 'repoDigests'> {
  readonly architecture: string;
  readonly created: string | undefined;
  /** When the image last got any name, as `docker image inspect` shows it. */
  readonly taggedAt: string | undefined;
  /** When a user last built, loaded, tagged or pulled this name. */
  readonly namedAt: string | undefined;
}
