/**
 * A snapshot of a project directory lists the project's files that it has, in a comment at the start of its tar archive. A version alone
 * would not do, because a snapshot outlives the revisions and images of its stack.
 */
import { gunzipSync, gzipSync } from 'node:zlib';
import * as Type from 'typebox';
import { decodeComment, encodeComment, MAX_COMMENT_BYTES } from '../../images/tar/index.ts';
import { findViolation, isProjectManifest, MAX_MANIFEST_BYTES } from '../../model/index.ts';
import { refused } from '../errors.ts';
import type { FileListing } from './file-set.ts';

const PREFIX = 'ruche-project-files:';
/**
 * The size limit of the archived state. It allows for several file listings, because a volume has more than one after
 * an interrupted update.
 */
const MAX_STATE_BYTES = 4 * MAX_MANIFEST_BYTES;

export interface ArchivedState {
  readonly bases: readonly FileListing[];
  /** Some of the files were not in Git, so they may be data. */
  readonly hasUntracked: boolean;
}

const stateSchema = Type.Object({
  bases: Type.Array(Type.Object({ version: Type.String() }), { minItems: 1 }),
  hasUntracked: Type.Boolean(),
});

/** Returns the blocks that precede the archive, or `undefined` if they would be too large to be read. */
export function encodeArchivedState(state: ArchivedState): Buffer | undefined {
  const text = Buffer.from(JSON.stringify(state));
  const blocks = encodeComment(PREFIX + gzipSync(text).toString('base64'));
  return text.length <= MAX_STATE_BYTES && blocks.length <= MAX_COMMENT_BYTES ? blocks : undefined;
}

/**
 * Reads the state from the first `MAX_COMMENT_BYTES` of an archive, if it has one. Another node has written it, so it is not trusted.
 *
 * @throws {RucheError} `volume-operation-refused`
 */
export function decodeArchivedState(start: Buffer): ArchivedState | undefined {
  const comment = decodeComment(start);
  if (!comment?.startsWith(PREFIX)) return undefined;
  const compressed = Buffer.from(comment.slice(PREFIX.length), 'base64');
  const state: ArchivedState = JSON.parse(gunzipSync(compressed, { maxOutputLength: MAX_STATE_BYTES }).toString());
  const isTree = ({ entries }: FileListing) => isProjectManifest({ stack: '', entries });
  if (findViolation(stateSchema, state) === undefined && state.bases.every(isTree)) return state;
  throw refused("the snapshot has an invalid list of the project's files; save it with --output, and import that file");
}

/** Reports whether an archive has a state. It reads only the start. */
export async function hasArchivedState(archive: AsyncIterable<Uint8Array>): Promise<boolean> {
  const start: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of archive) {
    start.push(chunk);
    length += chunk.length;
    if (length >= MAX_COMMENT_BYTES) break;
  }
  return decodeComment(Buffer.concat(start))?.startsWith(PREFIX) === true;
}
