import type { TSchema } from 'typebox';
// A namespace import lets the bundler drop the unused builders, which the exported `Type` object would retain.
import * as Type from 'typebox';
import type { RucheError } from '../../base/index.ts';
import { findViolation, kindNames, kinds, nameOf } from '../../model/index.ts';
import { type Entry, type LoggedChange, type Precondition, type TaskPatch, usedTables } from '../change.ts';
import { storeError } from '../errors.ts';

const id = Type.String({ minLength: 1 });
const anyTable = Type.Enum([...kindNames]);
const writableTables = kindNames.filter((table) => table !== 'template');
const writableTable = Type.Enum(writableTables);
const byId = Type.Object({ table: anyTable, id: Type.String() });

const preconditionSchemas = byKind({
  revision: byId,
  version: byId,
  exists: byId,
  absent: byId,
  nameFree: Type.Object({ table: anyTable, name: Type.String() }),
  portFree: Type.Object({ table: anyTable, port: Type.String() }),
  hostFree: Type.Object({ table: anyTable, host: Type.String(), path: Type.String(), stack: Type.String() }),
  locksFree: Type.Object({ table: Type.Literal('volumeOperation'), locks: Type.Array(Type.String()) }),
  networkFree: Type.Object({
    table: Type.Literal('network'),
    subnets: Type.Array(Type.String()),
    vxlanIds: Type.Array(Type.Number()),
    isIngress: Type.Boolean(),
  }),
  unused: Type.Object({ table: Type.Enum([...usedTables]), id: Type.String() }),
} satisfies Record<Precondition['kind'], TSchema>);

const patchFields = {
  NodeID: Type.Optional(Type.String()),
  Status: Type.Optional(Type.Object({})),
  DesiredState: Type.Optional(Type.String()),
  NetworksAttachments: Type.Optional(Type.Array(Type.Object({}))),
  Internal: Type.Optional(Type.Object({})),
} satisfies Record<keyof TaskPatch['fields'], TSchema>;

const changeSchemas = byKind({
  put: Type.Object({ table: writableTable, object: Type.Object({ ID: id, Internal: Type.Object({}) }) }),
  remove: Type.Object({ table: writableTable, id }),
  assign: Type.Object({
    table: Type.Literal('task'),
    message: Type.String(),
    at: Type.Number(),
    placements: Type.Array(Type.Object({ taskId: id, nodeId: id, revision: Type.Number() })),
  }),
  patch: Type.Object({
    table: Type.Literal('task'),
    id,
    revision: Type.Number(),
    fields: Type.Object(patchFields, { additionalProperties: false }),
  }),
} satisfies Record<LoggedChange['kind'], TSchema>);

const withSpec = Type.Object({ Spec: Type.Object({}) });
const objectSchemas = new Map(writableTables.map((table) => [table, kinds[table].requiredFields ?? withSpec]));

/**
 * Checks that a decoded entry has the fields that `Store.apply` reads. An entry that threw while being applied would
 * throw again at every restart, so it must never reach the Raft log.
 *
 * @throws `entry-inapplicable`, with the invalid field in the message.
 */
export function checkEntry(entry: Entry): void {
  for (const { preconditions, changes } of entry.transactions) {
    // The entry is not validated yet, so an element may be null or undefined despite its type.
    for (const precondition of preconditions)
      check(preconditionSchemas, precondition?.kind, precondition, 'precondition');
    for (const change of changes) {
      check(changeSchemas, change?.kind, change, 'change');
      if (change.kind !== 'put') continue;
      const { table, object } = change;
      check(objectSchemas, table, object, object.ID);
      if (typeof nameOf(table, object) !== 'string')
        throw inapplicable(`${table} ${object.ID}: the name must be a string`);
    }
  }
}

function check(schemas: ReadonlyMap<string, TSchema>, kind: string, value: unknown, subject: string): void {
  const schema = schemas.get(kind);
  if (schema === undefined) throw inapplicable(`unknown ${subject} kind ${kind}`);
  const violation = findViolation(schema, value);
  if (violation !== undefined) throw inapplicable(`${kind} ${subject}${violation.at} ${violation.problem}`);
}

function byKind(schemas: Readonly<Record<string, TSchema>>): ReadonlyMap<string, TSchema> {
  return new Map(Object.entries(schemas));
}

function inapplicable(problem: string): RucheError {
  return storeError('entry-inapplicable', { problem });
}
