import { modelError } from '../errors.ts';
import type { PayloadKind } from '../secret/payload.ts';
import type { ContainerSpec } from './container-spec.ts';

/** The highest id of a user or group: the next one means "leave it as it is" to the kernel. */
const MAX_OWNER_ID = 2 ** 32 - 2;
/** Of a file's name, as the kernel has it. */
const MAX_NAME_BYTES = 255;
const PERMISSIONS = 0o777;

/** Directories of every container. */
const neverFiles: ReadonlySet<string> = new Set(['/', '/proc', '/sys', '/dev']);

const folders: Readonly<Record<PayloadKind, string>> = { secret: '/run/secrets', config: '/' };

/** A secret or config as a file of a container. */
export interface PayloadFile {
  readonly kind: PayloadKind;
  readonly id: string;
  readonly name: string;
  /** As the spec names the file, and templates do. */
  readonly target: string;
  /** In the container: absolute, without `.` and `..`. */
  readonly path: string;
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
}

type FileTarget = NonNullable<NonNullable<ContainerSpec['Configs']>[number]['File']>;

/**
 * The files that a container gets, secrets first (behaviour reference 8.4). Refuses, with `never-works`, an owner that is no number and
 * a target that is no file: Swarm takes these and fails each task.
 */
export function payloadFiles({ Secrets = [], Configs = [] }: ContainerSpec): readonly PayloadFile[] {
  return [
    ...Secrets.flatMap(({ SecretID = '', SecretName = '', File }) =>
      File === undefined ? [] : fileOf('secret', SecretID, SecretName, File),
    ),
    ...Configs.flatMap(({ ConfigID = '', ConfigName = '', File }) =>
      File === undefined ? [] : fileOf('config', ConfigID, ConfigName, File),
    ),
  ];
}

/** Refuses what `payloadFiles` does, and two files of which one is in the way of the other. */
export function checkPayloadFiles(container: ContainerSpec): void {
  // So sorted, a path stands right before those below it.
  const files = payloadFiles(container)
    .map(({ kind, name, path }) => ({ who: `${kind} ${name} at ${path}`, key: `${path}/` }))
    .sort((a, b) => Number(a.key > b.key) - Number(a.key < b.key));
  for (const [at, { who, key }] of files.entries()) {
    const next = files[at + 1];
    if (next?.key.startsWith(key))
      throw modelError('never-works', { what: `${who} is in the way of ${next.who}: give one another target` });
  }
}

function fileOf(kind: PayloadKind, id: string, name: string, file: FileTarget): PayloadFile {
  const { Name: target = '', UID = '', GID = '', Mode = 0 } = file;
  const path = cleanPath(target.startsWith('/') ? target : `${folders[kind]}/${target}`);
  if (neverFiles.has(path) || path.includes('\0') || path.split('/').some((part) => part.length > MAX_NAME_BYTES))
    throw modelError('never-works', { what: `the target ${JSON.stringify(target)} of ${kind} ${name} names no file` });
  const uid = ownerId(UID, `uid of ${kind} ${name}`);
  const gid = ownerId(GID, `gid of ${kind} ${name}`);
  return { kind, id, name, target, path, uid, gid, mode: Mode & PERMISSIONS };
}

function ownerId(text: string, what: string): number {
  if (/^[0-9]*$/.test(text) && Number(text) <= MAX_OWNER_ID) return Number(text);
  throw modelError('never-works', {
    what: `the ${what} is ${JSON.stringify(text)}: give a number up to ${MAX_OWNER_ID}, names are not looked up`,
  });
}

/** An absolute path without `.`, `..` and needless slashes. */
export function cleanPath(path: string): string {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return `/${parts.join('/')}`;
}
