import { compareText } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import type { ContainerSpec } from '../spec/container-spec.ts';
import type { PayloadKind } from './payload.ts';

/** The highest valid UID or GID. The kernel interprets the next value as "leave unchanged". */
const MAX_OWNER_ID = 2 ** 32 - 2;
/** The kernel's limit on the length of a file name. */
const MAX_NAME_BYTES = 255;
const PERMISSIONS = 0o777;

/** Directories that exist in every container and so cannot be targets. */
const reservedPaths: ReadonlySet<string> = new Set(['/', '/proc', '/sys', '/dev']);

const defaultDirectories: Readonly<Record<PayloadKind, string>> = { secret: '/run/secrets', config: '/' };

/** A secret or config that is mounted as a file in a container. */
export interface PayloadFile {
  readonly kind: PayloadKind;
  readonly id: string;
  readonly name: string;
  /** The file name as written in the spec. Templates refer to the file by this name. */
  readonly target: string;
  /** The absolute, normalized path in the container. */
  readonly path: string;
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
}

type FileTarget = NonNullable<NonNullable<ContainerSpec['Configs']>[number]['File']>;

/**
 * Returns the files that a container receives, secrets first, as in Swarm.
 *
 * @throws `spec-unusable` if an owner is not numeric or a target is not a valid file path. Swarm accepts these and then
 *   fails every task.
 */
export function payloadFiles({ Secrets = [], Configs = [] }: ContainerSpec): readonly PayloadFile[] {
  return [
    ...Secrets.flatMap(({ SecretID = '', SecretName = '', File }) =>
      File === undefined ? [] : toPayloadFile('secret', SecretID, SecretName, File),
    ),
    ...Configs.flatMap(({ ConfigID = '', ConfigName = '', File }) =>
      File === undefined ? [] : toPayloadFile('config', ConfigID, ConfigName, File),
    ),
  ];
}

/** Throws for the same specs as `payloadFiles`, and if one file's path equals or contains another's. */
export function checkPayloadFiles(container: ContainerSpec): void {
  // After sorting, each path directly precedes the paths below it.
  const files = payloadFiles(container)
    .map(({ kind, name, path }) => ({ description: `${kind} ${name} at ${path}`, key: `${path}/` }))
    .sort((a, b) => compareText(a.key, b.key));
  for (const [index, { description, key }] of files.entries()) {
    const next = files[index + 1];
    if (next?.key.startsWith(key))
      throw modelError('spec-unusable', {
        reason: `${description} conflicts with ${next.description}: use a different target for one of them`,
      });
  }
}

/** Returns the absolute, normalized path in the container for the file name in a spec. */
export function payloadPath(kind: PayloadKind, target: string): string {
  return cleanPath(target.startsWith('/') ? target : `${defaultDirectories[kind]}/${target}`);
}

function toPayloadFile(kind: PayloadKind, id: string, name: string, file: FileTarget): PayloadFile {
  const { Name: target = '', UID = '', GID = '', Mode = 0 } = file;
  const path = payloadPath(kind, target);
  if (reservedPaths.has(path) || path.includes('\0') || path.split('/').some((part) => part.length > MAX_NAME_BYTES))
    throw modelError('spec-unusable', {
      reason: `the target ${JSON.stringify(target)} of ${kind} ${name} is not a valid file path`,
    });
  const uid = ownerId(UID, `uid of ${kind} ${name}`);
  const gid = ownerId(GID, `gid of ${kind} ${name}`);
  return { kind, id, name, target, path, uid, gid, mode: Mode & PERMISSIONS };
}

function ownerId(text: string, field: string): number {
  if (/^[0-9]*$/.test(text) && Number(text) <= MAX_OWNER_ID) return Number(text);
  throw modelError('spec-unusable', {
    reason: `the ${field} is ${JSON.stringify(text)}: use a number up to ${MAX_OWNER_ID}, because names are not resolved`,
  });
}

/** Normalizes a path to an absolute one without `.`, `..` or redundant slashes. */
export function cleanPath(path: string): string {
  const parts: string[] = [];
  for (const part of path.split('/')) {
    if (part === '..') parts.pop();
    else if (part !== '' && part !== '.') parts.push(part);
  }
  return `/${parts.join('/')}`;
}
