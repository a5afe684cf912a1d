import { type ContainerId, TASK_ID_LABEL } from '../../../model/index.ts';
import type { ProcessIdentity } from '../../../os/index.ts';
import type { ContainerCreate } from '../../port/container.ts';
import type { JoinedNetwork } from '../../port/engine.ts';
import { damagedRecord, isObject, parseRecord } from '../host/parse-record.ts';
import type { ImageRunConfig } from '../image-source.ts';
import type { ResolvedUser } from '../spec/user.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';

/** Format of `container.json`. Readers take this version; the first release has no other. */
export const RECORD_VERSION = 1;

/** A container as the journal has it; what the daemon needs to know after any crash. Replaced as a whole. */
export interface ContainerRecord {
  readonly version: typeof RECORD_VERSION;
  readonly id: ContainerId;
  readonly name: string;
  /** RFC 3339. */
  readonly createdAt: string;
  readonly image: {
    readonly id: string;
    readonly reference: string;
    readonly layers: readonly string[];
    readonly config: ImageRunConfig;
  };
  readonly create: ContainerCreate;
  readonly args: readonly string[];
  readonly env: readonly string[];
  readonly hostname: string;
  readonly user: ResolvedUser;
  readonly stopSignal: string;
  readonly mounts: readonly ResolvedMount[];
  readonly networkNamespace?: string;
  /** Where its hostname leads. */
  readonly addresses?: readonly string[];
  /** Those that its namespace is in. */
  readonly networks?: readonly JoinedNetwork[];
  readonly log: LogSettings;
  readonly state: ContainerPhase;
}

export function isOfTask(record: ContainerRecord): boolean {
  return record.create.Labels?.[TASK_ID_LABEL] !== undefined;
}

/** Whether the engine takes the container away once it does not run (`docker run --rm`). Containers of tasks are their agent's. */
export function removesItself(record: ContainerRecord): boolean {
  return record.create.HostConfig?.AutoRemove === true && !isOfTask(record);
}

export interface LogSettings {
  readonly driver: 'json-file' | 'none';
  readonly maxSizeBytes: number;
  readonly maxFiles: number;
}

export type ContainerPhase =
  /** Its directory is being filled. */
  | { readonly kind: 'creating' }
  | { readonly kind: 'created'; readonly lastError?: string; readonly exitCode?: number }
  /** A monitor may be on its way. */
  | { readonly kind: 'starting'; readonly bootId: string; readonly at: string }
  | RunningPhase
  | ExitedPhase
  | { readonly kind: 'removing' };

export interface RunningPhase {
  readonly kind: 'running';
  readonly startedAt: string;
  readonly bootId: string;
  /** Of its first process. */
  readonly pid: number;
  /** With which that number is its own, as `ProcessIdentity` has it. Absent when it had ended before it could be looked at. */
  readonly startTicks?: string;
  /** Absent when it had ended before it could be looked at. */
  readonly monitor?: ProcessIdentity;
  /** Somebody paused it: its processes stand still. */
  readonly isPaused?: true;
}

export interface ExitedPhase {
  readonly kind: 'exited';
  readonly startedAt: string;
  readonly finishedAt: string;
  readonly exitCode: number;
  readonly oomKilled: boolean;
  /** Why there is no true exit code, when there is none. */
  readonly error?: string;
}

export function encodeRecord(record: ContainerRecord): string {
  return JSON.stringify(record, (_key, value: unknown) => (typeof value === 'bigint' ? Number(value) : value));
}

/** Reads back the record of container `id`; throws as `parseRecord`, also for the record of another container. */
export function decodeRecord(text: string, id: string, path: string): ContainerRecord {
  const parsed = parseRecord(text, path, RECORD_VERSION);
  const wrong = Object.entries(fields).find(([name, isRight]) => !isRight(parsed[name]));
  if (wrong !== undefined) throw damagedRecord(path, `its field ${wrong[0]} is missing or wrong`);
  const record = parsed as unknown as ContainerRecord; // Every field that is not optional was looked at.
  if (record.id !== id) throw damagedRecord(path, `it is the record of ${record.id}`);
  return record;
}

const isText = (value: unknown): boolean => typeof value === 'string';
const areTexts = (value: unknown): boolean => Array.isArray(value) && value.every(isText);

const phaseKinds: Readonly<Record<ContainerPhase['kind'], readonly string[]>> = {
  creating: [],
  created: [],
  starting: ['bootId', 'at'],
  running: ['startedAt', 'bootId'],
  exited: ['startedAt', 'finishedAt'],
  removing: [],
};

function isPhase(value: unknown): boolean {
  if (!isObject(value)) return false;
  const texts = Object.entries(phaseKinds).find(([kind]) => kind === value.kind)?.[1];
  return texts?.every((name) => isText(value[name])) === true;
}

/** What must be there for the daemon to work with a record. */
const fields: Readonly<Record<string, (value: unknown) => boolean>> = {
  version: (value) => value === RECORD_VERSION,
  id: isText,
  name: isText,
  createdAt: isText,
  image: (value) =>
    isObject(value) && isText(value.id) && isText(value.reference) && areTexts(value.layers) && isObject(value.config),
  create: isObject,
  args: areTexts,
  env: areTexts,
  hostname: isText,
  user: isObject,
  stopSignal: isText,
  mounts: (value) => Array.isArray(value) && value.every(isObject),
  log: isObject,
  state: isPhase,
};
