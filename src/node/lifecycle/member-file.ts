import { readFile } from 'node:fs/promises';
import { messageOf } from '../../base/index.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import { osError, replaceFile } from '../../os/index.ts';
import type { RemoteManager } from '../../rpc/index.ts';
import type { NodeConfig } from '../context.ts';
import { nodeError } from '../errors.ts';

/** The contents of the member file. A node without this file is not a member. `swarm init` writes it last. */
export interface MemberFile {
  readonly nodeId: NodeId;
  readonly role: NodeRole;
  /** The address, without a port, at which other nodes reach this one. */
  readonly advertiseHost: string;
  readonly advertisePort: number;
  /** Set if no advertise address was given. Managers then use the source address of the node's connections. */
  readonly usesObservedAddress?: true;
  /** The address on which the node listens as a manager. */
  readonly listenHost: string;
  readonly listenPort: number;
  /** The address for container traffic, if it differs from the advertised one. */
  readonly dataPathHost?: string;
  /** Set while a force-new-cluster is pending: on its next start, this node becomes the only manager. */
  readonly forceNewCluster?: boolean;
  /** The epoch of a manager's Raft log. */
  readonly epoch?: number | undefined;
  /**
   * Set once a manager's Raft log has contained the cluster state. If the log is then missing, the node has lost its
   * votes and acknowledged entries.
   */
  readonly hasLog?: boolean;
  /** The interface whose only address is the advertised one. The node follows changes of that address. */
  readonly advertiseInterface?: string | undefined;
  /** The engine that runs the node's containers. */
  readonly engine?: NodeConfig['engine'];
  /** The cluster's last known feature level. A version that does not support it exits before it changes any state. */
  readonly featureLevel?: number;
  readonly featureVersion?: string;
  /** The most recently reported managers. A manager also has them in its own store. */
  readonly managers: readonly RemoteManager[];
}

// The file is a JSON object: {"version":2,"nodeId":…}
const VERSION = 2;

type Fields = { readonly [K in keyof MemberFile]?: unknown } & { readonly version?: unknown };

/**
 * Reads the member file. Returns `undefined` if this node is not in a swarm.
 *
 * @throws {RucheError} `state-unreadable` if the file is unreadable or invalid, or `state-version` for another format.
 */
export async function readMember(path: string): Promise<MemberFile | undefined> {
  const fields = await readFields(path);
  if (fields === undefined) return undefined;
  const { version, ...member } = fields;
  if (typeof version === 'number' && version !== VERSION)
    throw nodeError('state-version', { file: path, version, supported: VERSION });
  const invalid = checks.find(([name, isValid]) => !isValid(fields[name]));
  if (invalid !== undefined)
    throw osError('state-unreadable', { file: path, reason: `field ${invalid[0]} is missing or invalid` });
  return member as MemberFile; // Every field has been validated.
}

/** Reads only the node ID, from a member file of any format version. A leave needs it to find the node's containers. */
export async function readNodeId(path: string): Promise<NodeId | undefined> {
  const nodeId = (await readFields(path))?.nodeId;
  return isString(nodeId) ? (nodeId as NodeId) : undefined;
}

async function readFields(path: string): Promise<Fields | undefined> {
  try {
    const raw: unknown = JSON.parse(await readFile(path, 'utf8'));
    return typeof raw === 'object' && raw !== null ? raw : {};
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw osError('state-unreadable', { file: path, reason: messageOf(error), cause: error });
  }
}

const isString = (value: unknown): boolean => typeof value === 'string';
const isNumber = (value: unknown): boolean => typeof value === 'number';
const checks: ReadonlyArray<readonly [keyof Fields, (value: unknown) => boolean]> = [
  ['version', isNumber],
  ['nodeId', isString],
  ['role', (value) => value === 'manager' || value === 'worker'],
  ['advertiseHost', isString],
  ['advertisePort', isNumber],
  ['usesObservedAddress', (value) => value === undefined || value === true],
  ['listenHost', isString],
  ['listenPort', isNumber],
  ['dataPathHost', (value) => value === undefined || isString(value)],
  ['forceNewCluster', (value) => value === undefined || typeof value === 'boolean'],
  ['epoch', (value) => value === undefined || Number.isSafeInteger(value)],
  ['hasLog', (value) => value === undefined || typeof value === 'boolean'],
  ['advertiseInterface', (value) => value === undefined || isString(value)],
  ['featureLevel', (value) => value === undefined || typeof value === 'number'],
  ['featureVersion', (value) => value === undefined || isString(value)],
  ['engine', (value) => value === undefined || value === 'embedded' || value === 'docker'],
  ['managers', (value) => Array.isArray(value) && value.every(isManager)],
];

function isManager(value: unknown): boolean {
  const { nodeId, address } = (value ?? {}) as Partial<RemoteManager>; // Values of other types simply lack these fields.
  return typeof nodeId === 'string' && typeof address === 'string';
}

/** Durably writes the member file, which makes this node a member. */
export async function writeMember(path: string, member: MemberFile): Promise<void> {
  await replaceFile(path, `${JSON.stringify({ version: VERSION, ...member })}\n`);
}

/** Serializes updates to the member file, so that an older version never overwrites a newer one. */
export class MemberFileWriter {
  readonly #path: string;
  #pending: Promise<void> = Promise.resolve();

  constructor(path: string) {
    this.#path = path;
  }

  /** Resolves when `member` is durable. */
  write(member: MemberFile): Promise<void> {
    const written = this.#pending.then(() => writeMember(this.#path, member));
    // The caller receives the error, and later writes still run.
    this.#pending = written.catch(() => undefined);
    return written;
  }

  /** Resolves when all earlier writes have succeeded or failed. */
  flush(): Promise<void> {
    return this.#pending;
  }
}
