/**
 * A snapshot of a project directory lists the project's files that it has, in a comment at the start of its tar archive. A version alone
 * would not do, because a snapshot outlives the revisions and images of its stack.
 */

import { gunzipSync, gzipSync } from 'node:zlib';
import { messageOf } from '../../base/index.ts';
import { decodeComment, encodeComment, MAX_COMMENT_BYTES } from '../../images/tar/index.ts';
import { isProjectManifest, MAX_MANIFEST_BYTES } from '../../model/index.ts';
import { archivedStateFormat } from '../formats/formats.ts';
import type { FileListing } from './file-set.ts';
import type { ArchivedState } from './volume-state.ts';

const PREFIX = 'ruche-project-files:';
const SUBJECT = "the snapshot's list of the project's files";
/**
 * The size limit of the archived state. It allows for several file listings, because a volume has more than one after
 * an interrupted update.
 */
const MAX_STATE_BYTES = 4 * MAX_MANIFEST_BYTES;

/** Returns the blocks that precede the archive, or `undefined` if they would be too large to be read. */
export function encodeArchivedState(state: ArchivedState): Buffer | undefined {
  const text = Buffer.from(archivedStateFormat.encode(state));
  const blocks = encodeComment(PREFIX + gzipSync(text).toString('base64'));
  return text.length <= MAX_STATE_BYTES && blocks.length <= MAX_COMMENT_BYTES ? blocks : undefined;
}

/**
 * Reads the state from the first `MAX_COMMENT_BYTES` of an archive, if it has one. Another node has written it, so it is not trusted.
 *
 * @throws {RucheError} `stored-file-damaged` or `stored-file-newer`
 */
export function decodeArchivedState(start: Buffer): ArchivedState | undefined {
  const comment = decodeComment(start);
  if (!comment?.startsWith(PREFIX)) return undefined;
  const state = archivedStateFormat.decode(decompress(comment.slice(PREFIX.length)), SUBJECT);
  const isTree = ({ entries }: FileListing) => isProjectManifest({ stack: '', entries });
  if (!state.bases.every(isTree)) throw archivedStateFormat.damaged(SUBJECT, 'its paths do not form a tree');
  return state;
}

function decompress(base64: string): string {
  try {
    return gunzipSync(Buffer.from(base64, 'base64'), { maxOutputLength: MAX_STATE_BYTES }).toString();
  } catch (error) {
    throw archivedStateFormat.damaged(SUBJECT, messageOf(error));
  }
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
