/** A volume in the Engine API's representation. */
export interface LocalVolume {
  /** An RFC 3339 timestamp. */
  readonly CreatedAt: string;
  readonly Driver: string;
  readonly Labels: Readonly<Record<string, string>> | null;
  /** The host path of the volume's data. It is empty for a plugin's volume that is not mounted. */
  readonly Mountpoint: string;
  readonly Name: string;
  readonly Options: Readonly<Record<string, string>> | null;
  readonly Scope: 'local';
  /** Present only in disk usage responses. A size of -1 means unknown. */
  readonly UsageData?: { readonly RefCount: number; readonly Size: number };
}

/** The parameters of `POST /volumes/create`. If the name is empty, a random one is generated. */
export interface VolumeCreate {
  readonly name: string;
  readonly driver: string;
  readonly options: Readonly<Record<string, string>>;
  readonly labels: Readonly<Record<string, string>>;
}

/** A volume event in the format of `GET /events`. */
export interface VolumeMessage {
  readonly Type: 'volume';
  readonly Action: 'create' | 'mount' | 'unmount' | 'destroy' | 'prune';
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> };
  readonly scope: 'local';
  /** Unix time in seconds. */
  readonly time: number;
  readonly timeNano: bigint;
}

/** The Engine API's decoded `filters` parameter, which maps each filter name to its values. */
export type EngineFilters = ReadonlyMap<string, readonly string[]>;

/** The volume operations of Ruche's own engines. Errors use Docker's messages. */
export interface LocalVolumes {
  list(filters: EngineFilters): readonly LocalVolume[];
  inspect(name: string): LocalVolume;
  /** Returns the directory that a local volume has or will have. A new volume accepts a link that is already there. */
  dataPath(name: string): string;
  /** Returns the name of a plugin that responds and has a volume of this name. */
  findPlugin(name: string): Promise<string | undefined>;
  /** Creates the volume, or returns the existing volume with that name. */
  create(options: VolumeCreate): Promise<LocalVolume>;
  /** Throws if a container uses the volume, even with `force`, which ignores a missing volume and a plugin's errors. */
  remove(name: string, options: { readonly force: boolean }): Promise<void>;
  /** Removes unused anonymous volumes. With the `all` filter, it also removes unused named volumes. */
  prune(
    filters: EngineFilters,
  ): Promise<{ readonly VolumesDeleted: readonly string[]; readonly SpaceReclaimed: number }>;
  /** Returns all volumes that are plain directories, with their sizes. Each directory tree is walked once. */
  usage(signal: AbortSignal): Promise<readonly LocalVolume[]>;
}
