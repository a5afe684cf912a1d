import { readFile } from 'node:fs/promises';
import { messageOf } from '../../base/index.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import { osError, replaceFile } from '../../os/index.ts';
import type { RemoteManager } from '../../rpc/index.ts';
import type { NodeConfig } from '../context.ts';

/** How this node is a member of its swarm. Written when it becomes one, by a manager last: without this file it is none. */
export interface Member {
  readonly nodeId: NodeId;
  readonly role: NodeRole;
  /** Address without port that other nodes reach this one at. */
  readonly advertiseHost: string;
  readonly advertisePort: number;
  /** Nobody said what its address is: managers go by where its connections come from. */
  readonly isAddressSeen?: true;
  /** Where it listens as a manager. */
  readonly listenHost: string;
  readonly listenPort: number;
  /** Address for traffic between containers, where it is not the advertised one. */
  readonly dataPathHost?: string;
  /** Its swarm lost too many managers: this node is to go on as the only one, and has not begun to. */
  readonly isSurvivor?: boolean;
  /** Of a manager: the epoch that its log is of. Absent where an earlier version began that. */
  readonly epoch?: number | undefined;
  /** Of a manager: its log has held the cluster's state. Should it be gone, the node has forgotten what it promised the others. */
  readonly hasLog?: boolean;
  /** The interface whose only address is the advertised one: when it gets another, the node moves with it. */
  readonly advertiseInterface?: string | undefined;
  /** What its containers run on; absent where an earlier version made the member. */
  readonly engine?: NodeConfig['engine'];
  /** What its cluster used when this node heard of it last, so that a start with a version that can't go on with it touches nothing. */
  readonly featureLevel?: number;
  readonly featureVersion?: string;
  /** As last told. A manager knows them from its own state. */
  readonly managers: readonly RemoteManager[];
}

// {"version":1,"nodeId":…}
const VERSION = 1;

type Fields = { readonly [K in keyof Member]?: unknown } & { readonly version?: unknown; readonly worker?: unknown };

/** `undefined` when this node is in no swarm; throws `state-unreadable` when the file can't be trusted. */
export async function readMember(path: string): Promise<Member | undefined> {
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw osError('state-unreadable', { file: path, reason: messageOf(error), cause: error });
  }
  let raw: unknown;
  try {
    raw = JSON.parse(text);
  } catch (error) {
    throw osError('state-unreadable', { file: path, reason: messageOf(error), cause: error });
  }
  const fields = (typeof raw === 'object' && raw !== null ? raw : {}) as Fields; // each is looked at below
  const problem = problemOf(fields);
  if (problem !== undefined) throw osError('state-unreadable', { file: path, reason: problem });
  const { version: _version, worker, ...member } = fields;
  // Earlier versions had one manager, and marked workers so.
  const role = worker === undefined ? 'manager' : 'worker';
  return { role, managers: [], ...member } as Member; // every field was looked at
}

const isText = (value: unknown): boolean => typeof value === 'string';
const isPort = (value: unknown): boolean => typeof value === 'number';
const checks: ReadonlyArray<readonly [keyof Member, (value: unknown) => boolean]> = [
  ['nodeId', isText],
  ['role', (value) => value === undefined || value === 'manager' || value === 'worker'],
  ['advertiseHost', isText],
  ['advertisePort', isPort],
  ['isAddressSeen', (value) => value === undefined || value === true],
  ['listenHost', isText],
  ['listenPort', isPort],
  ['dataPathHost', (value) => value === undefined || isText(value)],
  ['isSurvivor', (value) => value === undefined || typeof value === 'boolean'],
  ['epoch', (value) => value === undefined || Number.isSafeInteger(value)],
  ['hasLog', (value) => value === undefined || typeof value === 'boolean'],
  ['advertiseInterface', (value) => value === undefined || isText(value)],
  ['featureLevel', (value) => value === undefined || typeof value === 'number'],
  ['featureVersion', (value) => value === undefined || isText(value)],
  ['managers', (value) => value === undefined || (Array.isArray(value) && value.every(isManager))],
];

function problemOf(fields: Fields): string | undefined {
  const { version, engine } = fields;
  if (version !== VERSION) return `it has format ${String(version)}, not ${VERSION}`;
  const wrong = checks.find(([name, isRight]) => !isRight(fields[name]));
  if (wrong !== undefined) return `it is not complete (${wrong[0]})`;
  if (engine === undefined || engine === 'embedded' || engine === 'docker') return undefined;
  return `it names an engine that is not known, ${String(engine)}`;
}

function isManager(value: unknown): boolean {
  const { nodeId, address } = (value ?? {}) as Partial<RemoteManager>; // of anything else the fields are absent
  return typeof nodeId === 'string' && typeof address === 'string';
}

/** Makes this node a member, durably. */
export async function writeMember(path: string, member: Member): Promise<void> {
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
  write(member: Member): Promise<void> {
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
