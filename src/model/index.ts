/**
 * The data model: every Swarm mode object, in the shape that the Docker Engine API uses.
 * - Each object is defined by one schema (`*Schema`), from which its type is derived.
 * - Stored objects keep server-only fields under `Internal`. Objects reach clients only through `present`.
 * - A missing field differs from a zero value. Defaults are only read through accessors.
 * - The package is pure: it uses no clock, randomness or I/O.
 */

// Errors and stored problems contain remedies, so whoever handles them needs this package too.
export * from '../commands/index.ts';
export * from './access/index.ts';
export * from './address/index.ts';
export * from './backup/index.ts';
export * from './cluster/index.ts';
export * from './database/index.ts';
export * from './duration.ts';
export * from './errors.ts';
export * from './ids.ts';
export * from './image-catalog/index.ts';
export * from './ingress/index.ts';
export * from './json/index.ts';
export * from './kind.ts';
export * from './kinds/index.ts';
export * from './labels/index.ts';
export * from './meta.ts';
export * from './names.ts';
export * from './network/index.ts';
export * from './node/index.ts';
export * from './notification/index.ts';
export * from './project/index.ts';
export * from './protection/index.ts';
export * from './release/index.ts';
export * from './secret/index.ts';
export * from './service/index.ts';
export * from './settings/index.ts';
export * from './spec/index.ts';
export * from './stack/index.ts';
export * from './task/index.ts';
export * from './timestamp.ts';
export * from './usage.ts';
export * from './volume/index.ts';
export * from './volume-operation/index.ts';
export * from './wording/index.ts';
export * from './written-time.ts';
