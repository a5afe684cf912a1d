import type { ContainerId } from '../../../model/index.ts';
import { damagedRecord, isObject, parseRecord } from '../host/parse-record.ts';
import { volumeError } from './errors.ts';

/** Format of `volume.json`. Readers take this version; the first release has no other. */
export const VOLUME_VERSION = 1;

/** Docker's mark of a volume that nobody has named; `docker volume prune` takes those first. */
export const ANONYMOUS_LABEL = 'com.docker.volume.anonymous';

/** A file's name has at most 255 bytes, and a volume's directory bears its name. */
const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{1,254}$/;

export interface VolumeRecord {
  readonly version: typeof VOLUME_VERSION;
  readonly name: string;
  /** RFC 3339. */
  readonly createdAt: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Options of the local driver; see `driver-options.ts`. Empty: a plain directory. */
  readonly options: Readonly<Record<string, string>>;
  /** The container that it was made for and with which it goes. */
  readonly owner?: ContainerId;
}

/** Reads back the record of volume `name`; throws as `parseRecord`, also for the record of another volume. */
export function decodeVolumeRecord(text: string, name: string, path: string): VolumeRecord {
  const damaged = (why: string) => damagedRecord(path, why);
  const parsed = parseRecord(text, path, VOLUME_VERSION);
  const { version, createdAt, labels, options, owner } = parsed;
  if (version !== VOLUME_VERSION || typeof createdAt !== 'string') throw damaged('a field is missing or wrong');
  if (!isTextMap(labels) || !isTextMap(options)) throw damaged('its labels or options are missing or wrong');
  if (owner !== undefined && typeof owner !== 'string') throw damaged('its owner is wrong');
  if (parsed.name !== name) throw damaged(`it is the record of ${String(parsed.name)}`);
  return parsed as unknown as VolumeRecord; // Every field was looked at.
}

const isTextMap = (value: unknown): boolean =>
  isObject(value) && Object.values(value).every((text) => typeof text === 'string');

/** Refuses what can't be a volume's name, in Docker's words. */
export function checkVolumeName(name: string): void {
  if (name.length === 1) throw volumeError('volume-name-short', { name });
  if (name.length > 255) throw volumeError('volume-name-long', { name: `${name.slice(0, 32)}…` });
  if (!NAME.test(name)) throw volumeError('volume-name-invalid', { name });
}

/** Whether a container would have to mount something to reach the content. */
export function isMounted(record: VolumeRecord): boolean {
  return Object.keys(record.options).length > 0;
}

/** A mount with its source on this machine found or made; stored with the container. */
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
      /** Of volumes. */
      readonly volumeName?: string;
    }
  | { readonly kind: 'tmpfs'; readonly target: string; readonly options: readonly string[] };
