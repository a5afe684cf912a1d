import { readdir, readFile } from 'node:fs/promises';

const SEGMENT_PREFIX = 'log-';

/**
 * Returns the bytes that a manager has written to its Raft log since it was created, including the segments that it has deleted.
 * It reads the files, so that it also works for earlier releases. Segments are numbered from 1, have one size, and start as zeros.
 */
export async function writtenLogBytes(stateDirectory: string): Promise<number> {
  const directory = `${stateDirectory}/swarm/log`;
  const segments = (await readdir(directory)).filter((name) => /^log-[0-9a-f]+$/.test(name));
  const last = segments.sort().at(-1);
  if (last === undefined) throw new Error(`${directory} has no Raft log`);
  const content = await readFile(`${directory}/${last}`);
  const fullSegments = Number.parseInt(last.slice(SEGMENT_PREFIX.length), 16) - 1;
  return fullSegments * content.length + content.findLastIndex((byte) => byte !== 0) + 1;
}
