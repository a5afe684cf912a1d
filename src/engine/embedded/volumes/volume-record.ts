import type { ContainerId } from '../../../model/index.ts';
import { corruptRecordError, isObject, parseRecord } from '../host/parse-record.ts';
import { volumeError } from './errors.ts';

/** Format version of `volume.json`. There are no earlier versions, so readers accept only this one. */
export const VOLUME_VERSION = 1;

/** Docker's label for anonymous volumes, which `docker volume prune` removes by default. */
export const ANONYMOUS_LABEL = 'com.docker.volume.anonymous';

/** The name is used as a directory name, so it is limited to 255 bytes. */
const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{1,254}$/;

export interface VolumeRecord {
  readonly version: typeof VOLUME_VERSION;
  readonly name: string;
  /** An RFC 3339 timestamp. */
  readonly createdAt: string;
  readonly labels: Readonly<Record<string, string>>;
  /** The volume's plugin. Absent for the local driver. */
  readonly driver?: string;
  /** The driver's options. A local volume without options is a plain directory (see `driver-options.ts`). */
  readonly options: Readonly<Record<string, string>>;
  /** The container for which this anonymous volume was created. The volume is removed with it. */
  readonly owner?: ContainerId;
}

/** Decodes the record of volume `name`. Throws like `parseRecord`, and if the record belongs to another volume. */
export function decodeVolumeRecord(text: string, name: string, path: string): VolumeRecord {
  const corrupt = (reason: string) => corruptRecordError(path, reason);
  const parsed = parseRecord(text, path, VOLUME_VERSION);
  const { version, createdAt, labels, options, owner } = parsed;
  if (version !== VOLUME_VERSION || typeof createdAt !== 'string') throw corrupt('a field is missing or invalid');
  if (!isStringMap(labels) || !isStringMap(options)) throw corrupt('its labels or options are missing or invalid');
  if (owner !== undefined && typeof owner !== 'string') throw corrupt('its owner is invalid');
  if (parsed.driver !== undefined && typeof parsed.driver !== 'string') throw corrupt('its driver is invalid');
  if (parsed.name !== name) throw corrupt(`it belongs to volume ${String(parsed.name)}`);
  return parsed as unknown as VolumeRecord; // All fields were validated above.
}

const isStringMap = (value: unknown): boolean =>
  isObject(value) && Object.values(value).every((text) => typeof text === 'string');

/** Validates a volume name, with Docker's error messages. */
export function checkVolumeName(name: string): void {
  if (name.length === 1) throw volumeError('volume-name-short', { name });
  if (name.length > 255) throw volumeError('volume-name-long', { name: `${name.slice(0, 32)}…` });
  if (!NAME.test(name)) throw volumeError('volume-name-invalid', { name });
}

/** Reports whether this is a local volume with a device that must be mounted before use. */
export function needsMount(record: VolumeRecord): boolean {
  return !hasPlugin(record) && Object.keys(record.options).length > 0;
}

/** Reports whether a plugin provides the volume. */
export function hasPlugin<T extends Pick<VolumeRecord, 'driver'>>(
  record: T | undefined,
): record is T & { readonly driver: string } {
  return record?.driver !== undefined;
}

/** Reports whether the volume's data is in the engine's own directory. */
export function isPlainDirectory(record: VolumeRecord): boolean {
  return !hasPlugin(record) && !needsMount(record);
}

/** A mount whose host source has been resolved or created. It is stored with the container. */
export type ResolvedMount =
  | {
      readonly kind: 'bind' | 'volume';
      /** Absolute path on the host. */
      readonly source: string;
      readonly target: string;
      readonly readOnly: boolean;
      readonly shallowReadOnly: boolean;
      readonly recursive: boolean;
      readonly propagation: string;
      /** Set only for volumes. */
      readonly volumeName?: string;
      /** Set only for the volumes of plugins. */
      readonly driver?: string;
    }
  | { readonly kind: 'tmpfs'; readonly target: string; readonly options: readonly string[] };
