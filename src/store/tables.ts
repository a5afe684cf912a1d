import { type KindName, type KindObjects, kindNames } from '../model/index.ts';

/** The store has one table for each kind in model/kinds/kinds.ts. */
export type TableName = KindName;

/** The type of the objects in each table. */
export type Tables = KindObjects;

/** The tables that transactions can write. Only the store itself writes templates. */
export type WritableTable = Exclude<TableName, 'template'>;

/** Creates a record with one value for each table. */
export function perTable<R extends Record<TableName, unknown>>(create: (table: TableName) => unknown): R {
  return Object.fromEntries(kindNames.map((table) => [table, create(table)])) as R;
}

/** Returns the key of the template for one spec version of a service. */
export function templateKey(serviceId: string, specVersion: number): string {
  return `${serviceId}.${specVersion}`;
}

/** Returns the key of an object in its table: its ID, or the template key for a template. */
export function idOf(object: Tables[TableName]): string {
  return 'ID' in object ? object.ID : templateKey(object.ServiceID, object.SpecVersion);
}

export function isTableName(name: unknown): name is TableName {
  return kindNames.some((table) => table === name);
}
