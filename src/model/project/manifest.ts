// A namespace import lets the bundler drop the unused builders, which the exported `Type` object would retain.
import * as Type from 'typebox';
import { findViolation } from '../json/validate.ts';

/** Managers parse a manifest on their main thread, and keep the files of every revision. */
export const MAX_PROJECT_ENTRIES = 50_000;
export const MAX_PROJECT_BYTES = 1024 ** 3;
export const MAX_MANIFEST_BYTES = 16 * 1024 ** 2;

const id = Type.Integer({ minimum: 0, maximum: 2 ** 31 - 1 });
export const projectEntrySchema = Type.Object({
  /** Relative to the directory, which itself has the empty path. */
  path: Type.String({ maxLength: 4_000 }),
  kind: Type.Union([Type.Literal('directory'), Type.Literal('file'), Type.Literal('symlink')]),
  mode: Type.Integer({ minimum: 0, maximum: 0o7777 }),
  /** The SHA-256 of a file in hexadecimal, or the target of a link. It is empty for a directory and for an empty file. */
  content: Type.String({ maxLength: 4_000 }),
  sizeBytes: Type.Integer({ minimum: 0, maximum: MAX_PROJECT_BYTES }),
  /** The index of the layer that has the file under the name `content`. A private file is in none. */
  layer: Type.Optional(Type.Integer({ minimum: 1 })),
  /** Without it, the entry belongs to the task's user. */
  owner: Type.Optional(Type.Object({ uid: id, gid: id })),
});
const manifestSchema = Type.Object({
  stack: Type.String(),
  entries: Type.Array(projectEntrySchema, { maxItems: MAX_PROJECT_ENTRIES }),
});

export type ProjectEntry = Readonly<Type.Static<typeof projectEntrySchema>>;
export type FileOwner = NonNullable<ProjectEntry['owner']>;

/** Lists the files of a project directory, each after its parent. It is the only file in the first layer of their image. */
export type ProjectManifest = Type.Static<typeof manifestSchema>;

/** Checks the shape of a manifest, and that its entries form a tree, so that none lies outside of it or behind a link. */
export function isProjectManifest(value: unknown): value is ProjectManifest {
  if (findViolation(manifestSchema, value) !== undefined) return false;
  const kinds = new Map<string, ProjectEntry['kind']>();
  for (const { path, kind, content } of (value as ProjectManifest).entries) {
    const parent = path.slice(0, Math.max(0, path.lastIndexOf('/')));
    const isPlain = !/(^|\/)\.{0,2}(\/|$)|\0/.test(path);
    const hasPlace = path === '' ? kind === 'directory' : isPlain && kinds.get(parent) === 'directory';
    if (!hasPlace || kinds.has(path) || (kind === 'file' && !/^([0-9a-f]{64})?$/.test(content))) return false;
    kinds.set(path, kind);
  }
  return true;
}
