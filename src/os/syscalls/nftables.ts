// Copies an nftables table from one network namespace to others. The kernel lists chains and rules in the format in which it
// accepts them, so nothing here encodes a rule. The constants are from linux/netfilter/nf_tables.h. Only for helper threads.
import { isDeepStrictEqual } from 'node:util';
import { assert } from '../../base/index.ts';
import {
  acknowledged,
  attribute,
  attributesOf,
  findAttribute,
  type Message,
  NetlinkError,
  NetlinkSocket,
} from './netlink-socket.ts';
import { inNetwork, namespacePath } from './network-namespaces.ts';

const SUBSYSTEM = 10;
const command = (number: number) => (SUBSYSTEM << 8) | number;
const TABLE = { NEW: command(0), GET: command(1), DELETE: command(2) } as const;
const CHAIN = { NEW: command(3), GET: command(4) } as const;
const RULE = { NEW: command(6), GET: command(7) } as const;
const BATCH = { BEGIN: 16, END: 17 } as const;
const NLM_F_CREATE = 0x400;
const NLM_F_APPEND = 0x800;

/** The attributes that define an object. The others, such as handles and counts of uses, belong to one instance of it. */
const TABLE_NAME = 1;
const CHAIN_ATTRIBUTES = { TABLE: 1, NAME: 3, HOOK: 4, POLICY: 5, TYPE: 7 } as const;
const RULE_LOCATION = { TABLE: 1, CHAIN: 2 } as const;
const RULE_EXPRESSIONS = 4;
const EXPRESSION = { NAME: 1, DATA: 2 } as const;
const EXTHDR = { FLAGS: 5, SOURCE_REGISTER: 7 } as const;

/** The size of `struct nfgenmsg`, which starts with the family. */
const HEADER_BYTES = 4;
const ANY_FAMILY = Buffer.alloc(HEADER_BYTES);
const BATCH_HEADER = Buffer.of(0, 0, 0, SUBSYSTEM);

/** The payloads of the messages that create a table without sets. */
export interface RecordedTable {
  readonly table: Uint8Array;
  readonly chains: readonly Uint8Array[];
  readonly rules: readonly Uint8Array[];
}

export type Recording =
  | { readonly kind: 'recorded'; readonly table: RecordedTable }
  /** This kernel does not reproduce the table from its own listing. */
  | { readonly kind: 'rejected'; readonly reason: string };

/** Records the only table in the namespace at this path. It then replaces the table, to prove that a copy is the same. */
export function recordTable(path: string): Recording {
  using socket = inNetwork(path, () => new NetlinkSocket('netfilter'));
  const table = readTable(socket);
  try {
    writeTable(socket, table);
  } catch (error) {
    if (!(error instanceof NetlinkError)) throw error;
    return { kind: 'rejected', reason: error.message };
  }
  if (!isDeepStrictEqual(readTable(socket), table)) return { kind: 'rejected', reason: 'the copy differs' };
  return { kind: 'recorded', table };
}

/** Creates or replaces a table in a named namespace, in one transaction. */
export function replayTable(namespace: string, table: RecordedTable): void {
  using socket = inNetwork(namespacePath(namespace), () => new NetlinkSocket('netfilter'));
  writeTable(socket, table);
}

function readTable(socket: NetlinkSocket): RecordedTable {
  const [table, ...others] = listTables(socket);
  assert(table !== undefined && others.length === 0, 'the namespace has exactly one table');
  const chains = socket.list(CHAIN.GET, ANY_FAMILY).map((chain) => select(chain, Object.values(CHAIN_ATTRIBUTES)));
  return { table, chains, rules: socket.list(RULE.GET, ANY_FAMILY).map(recordRule) };
}

function listTables(socket: NetlinkSocket): Buffer[] {
  return socket.list(TABLE.GET, ANY_FAMILY).map((table) => select(table, [TABLE_NAME]));
}

function writeTable(socket: NetlinkSocket, { table, chains, rules }: RecordedTable): void {
  const message = (type: number, flags: number, payload: Uint8Array): Message => ({
    type,
    flags,
    parts: [Buffer.from(payload)],
  });
  // Only delete a table that exists. After a deletion, closing the socket waits for an RCU grace period.
  const exists = listTables(socket).some((each) => each.equals(table));
  const changes = [
    ...(exists ? [message(TABLE.DELETE, 0, table)] : []),
    message(TABLE.NEW, NLM_F_CREATE, table),
    ...chains.map((chain) => message(CHAIN.NEW, NLM_F_CREATE, chain)),
    ...rules.map((rule) => message(RULE.NEW, NLM_F_CREATE | NLM_F_APPEND, rule)),
  ];
  // The kernel responds in order, so the acknowledgment of the last change comes first only if all have succeeded.
  socket.changeTogether([
    message(BATCH.BEGIN, 0, BATCH_HEADER),
    ...changes.map((change) => (change === changes.at(-1) ? acknowledged(change) : change)),
    message(BATCH.END, 0, BATCH_HEADER),
  ]);
}

/** Returns a listed object with its family and only these attributes. */
function select(payload: Buffer, types: readonly number[]): Buffer {
  const family = Buffer.of(payload.readUInt8(0), 0, 0, 0);
  return Buffer.concat([family, ...filter(payload.subarray(HEADER_BYTES), (type) => types.includes(type))]);
}

function filter(attributes: Buffer, isKept: (type: number) => boolean): Buffer[] {
  const kept = attributesOf(attributes).filter(({ type }) => isKept(type));
  return kept.map(({ type, value }) => attribute(type, value));
}

function recordRule(rule: Buffer): Buffer {
  const listed = findAttribute(rule.subarray(HEADER_BYTES), RULE_EXPRESSIONS);
  assert(listed !== undefined, 'a rule has expressions');
  const expressions = attributesOf(listed).map(({ type, value }) => attribute(type, recordExpression(value)));
  return Buffer.concat([select(rule, Object.values(RULE_LOCATION)), attribute(RULE_EXPRESSIONS, ...expressions)]);
}

/** The kernel lists flags for an expression that sets a TCP option, but it rejects them as input. */
function recordExpression(expression: Buffer): Buffer {
  const name = findAttribute(expression, EXPRESSION.NAME);
  const data = findAttribute(expression, EXPRESSION.DATA);
  if (name?.toString() !== 'exthdr\0' || data === undefined) return expression;
  if (findAttribute(data, EXTHDR.SOURCE_REGISTER) === undefined) return expression;
  const withoutFlags = filter(data, (type) => type !== EXTHDR.FLAGS);
  return Buffer.concat([attribute(EXPRESSION.NAME, name), attribute(EXPRESSION.DATA, ...withoutFlags)]);
}
