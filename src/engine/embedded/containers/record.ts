import type { ImageRunConfig } from '../../../images/index.ts';
import { type ContainerId, containerAliasOf, TASK_ID_LABEL, type UserNamespaceCaveat } from '../../../model/index.ts';
import type { ProcessIdentity } from '../../../os/index.ts';
import type { ContainerCreate } from '../../interface/container.ts';
import type { OciHooks } from '../../interface/engine.ts';
import type { EndpointRequest, JoinedNetwork, Sandbox } from '../../interface/networking.ts';
import { corruptRecordError, isObject, parseRecord } from '../host/parse-record.ts';
import type { LogSettings } from '../logs/settings.ts';
import type { RuntimeName } from '../runtime/differences.ts';
import type { ResolvedUser } from '../spec/user.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';

/** The format version of `container.json`. Readers accept only this version. */
export const RECORD_VERSION = 1;

/** The persisted state of a container: all that the daemon needs after a crash. It is always replaced as a whole. */
export interface ContainerRecord {
  readonly version: typeof RECORD_VERSION;
  readonly id: ContainerId;
  readonly name: string;
  /** An RFC 3339 timestamp. */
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
  /** It is `false` if the container has asked for one in vain, and absent if it has not asked. */
  readonly hasUserNamespace?: boolean;
  /** The number of IDs in that namespace. Read it with `mappedIdCount`. */
  readonly idCount?: number;
  /** The files of the image that do not work in that namespace. */
  readonly caveats?: readonly UserNamespaceCaveat[];
  /** See `CreateOptions.userNamespace`. */
  readonly optOutTargets?: readonly string[];
  /** The one of these for which the container has given up its user namespace. */
  readonly unmappedTarget?: string;
  /** The runtime of the current or last run. Read it with `runtimeNameOf`. */
  readonly runtime?: RuntimeName;
  /** The hooks of the container's CDI devices. */
  readonly hooks?: OciHooks;
  /** The addresses that the container's hostname resolves to. */
  readonly addresses?: readonly string[];
  /** The networks that the container's network namespace is attached to. */
  readonly networks?: readonly JoinedNetwork[];
  /** The networks of a standalone container. Absent in the network modes `host`, `none` and `container:NAME`. */
  readonly endpoints?: readonly EndpointRequest[];
  /** The sandbox of the current or last run of a container with `endpoints`. */
  readonly sandbox?: Sandbox;
  /** Set in the network mode `container:NAME`. The optional fields describe the current or last run. */
  readonly sharedNetwork?: {
    readonly owner: ContainerId;
    readonly pid?: number;
    readonly isHost?: boolean;
    /** The container whose hosts file and resolv.conf are mounted. */
    readonly filesOf?: ContainerId;
  };
  readonly log: LogSettings;
  /** The number of restarts by the restart policy since a user last started the container. */
  readonly restartCount?: number;
  /** Whether a user stopped the container. This suspends its restart policy until the next start. */
  readonly isStopped?: boolean;
  /** Set if the container runs a step of a build, which also removes it. Its image is not in the image store. */
  readonly isBuildStep?: true;
  /** The stack whose image this build step builds, or an empty string. */
  readonly buildOf?: string;
  readonly state: ContainerPhase;
}

/** Returns how many user and group IDs a container's user namespace has. Version 0.5 mapped fewer, and did not record that. */
export function mappedIdCount({ idCount }: ContainerRecord): number {
  return idCount ?? 2 ** 30;
}

/** Version 0.6 had only runc, and did not record that. */
export function runtimeNameOf({ runtime }: ContainerRecord): RuntimeName {
  return runtime ?? 'runc';
}

export function isTaskContainer(record: ContainerRecord): boolean {
  return record.create.Labels?.[TASK_ID_LABEL] !== undefined;
}

/** Reports whether the engine removes the container on exit (`docker run --rm`). The agent removes task containers. */
export function isAutoRemove(record: ContainerRecord): boolean {
  return record.create.HostConfig?.AutoRemove === true && !isTaskContainer(record);
}

export type ContainerPhase =
  /** The container's directory is being populated. */
  | { readonly kind: 'creating' }
  | { readonly kind: 'created'; readonly lastError?: string; readonly exitCode?: number }
  /** A monitor may be starting. */
  | { readonly kind: 'starting'; readonly bootId: string; readonly at: string }
  | RunningPhase
  | ExitedPhase
  | { readonly kind: 'removing' };

export interface RunningPhase {
  readonly kind: 'running';
  readonly startedAt: string;
  readonly bootId: string;
  /** The PID of the container's init process. */
  readonly pid: number;
  /** The start time that guards `pid` against reuse. Absent if the process exited before it could be inspected. */
  readonly startTicks?: string;
  /** Absent if the monitor exited before it could be inspected. */
  readonly monitor?: ProcessIdentity;
  /** Set while the container's processes are frozen. */
  readonly isPaused?: true;
}

export interface ExitedPhase {
  readonly kind: 'exited';
  readonly startedAt: string;
  readonly finishedAt: string;
  readonly exitCode: number;
  readonly oomKilled: boolean;
  /** The reason that the real exit code is unavailable, if it is. */
  readonly error?: string;
}

export function encodeRecord(record: ContainerRecord): string {
  return JSON.stringify(record, (_key, value: unknown) => (typeof value === 'bigint' ? Number(value) : value));
}

/** Decodes the record of container `id`. Throws like `parseRecord`, and if the record belongs to another container. */
export function decodeRecord(text: string, id: string, path: string): ContainerRecord {
  const parsed = parseRecord(text, path, RECORD_VERSION);
  const invalid = Object.entries(fieldValidators).find(([name, isValid]) => !isValid(parsed[name]));
  if (invalid !== undefined) throw corruptRecordError(path, `field ${invalid[0]} is missing or invalid`);
  const record = parsed as unknown as ContainerRecord; // All required fields were validated above.
  if (record.id !== id) throw corruptRecordError(path, `the record belongs to container ${record.id}`);
  return record;
}

const isString = (value: unknown): boolean => typeof value === 'string';
const isStringArray = (value: unknown): boolean => Array.isArray(value) && value.every(isString);

const phaseStringFields: Readonly<Record<ContainerPhase['kind'], readonly string[]>> = {
  creating: [],
  created: [],
  starting: ['bootId', 'at'],
  running: ['startedAt', 'bootId'],
  exited: ['startedAt', 'finishedAt'],
  removing: [],
};

function isPhase(value: unknown): boolean {
  if (!isObject(value)) return false;
  const stringFields = Object.entries(phaseStringFields).find(([kind]) => kind === value.kind)?.[1];
  return stringFields?.every((name) => isString(value[name])) === true;
}

/** Validators for the required fields of a record. */
const fieldValidators: Readonly<Record<string, (value: unknown) => boolean>> = {
  version: (value) => value === RECORD_VERSION,
  id: isString,
  name: isString,
  createdAt: isString,
  image: (value) =>
    isObject(value) &&
    isString(value.id) &&
    isString(value.reference) &&
    isStringArray(value.layers) &&
    isObject(value.config),
  create: isObject,
  args: isStringArray,
  env: isStringArray,
  hostname: isString,
  user: isObject,
  stopSignal: isString,
  mounts: (value) => Array.isArray(value) && value.every(isObject),
  log: isObject,
  state: isPhase,
};

/** Returns the names under which a container is listed: its own, and the `container_name` of its service. */
export function namesOf({ name, create }: ContainerRecord): string[] {
  const alias = containerAliasOf(create.Labels);
  return alias === undefined ? [name] : [name, alias];
}
